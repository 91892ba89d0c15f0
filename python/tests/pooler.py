"""A proxy with two habits of pgbouncer's defaults: it refuses `extra_float_digits`, and announces a process id of its own."""

import re
import select
import socket
import threading
from contextlib import contextmanager, suppress
from socketserver import ThreadingTCPServer
from urllib.parse import urlsplit

BACKEND_KEY = re.compile(rb"(?<=K\0\0\0\x0c)....", re.DOTALL)


@contextmanager
def in_front_of(url, sessions=None):
    """Yields the proxy's URL. For each client it adds a list to `sessions`, with what the client has sent in each round trip."""
    address = urlsplit(url)

    def serve(client, *_):
        trips, last = [], None
        if sessions is not None:
            sessions.append(trips)
        with suppress(ConnectionError), socket.create_connection((address.hostname, address.port)) as server:
            while True:
                source = select.select([client, server], [], [])[0][0]
                data = source.recv(65536)
                if not data or b"\0extra_float_digits\0" in data:
                    return
                if source is client:
                    trips.append(trips.pop() + data if last is client else data)
                last = source
                server.sendall(data) if source is client else client.sendall(BACKEND_KEY.sub(b"pool", data))

    with ThreadingTCPServer(("127.0.0.1", 0), serve) as proxy:
        threading.Thread(target=proxy.serve_forever).start()
        try:
            yield url.replace(f":{address.port}/", f":{proxy.server_address[1]}/") + "?sslmode=disable"
        finally:
            proxy.shutdown()
