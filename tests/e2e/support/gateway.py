"""What stands before a hosted PostgreSQL: it ends TLS, checks the password itself, and admits only so many clients.

Like Supabase's session pooler, it drops startup options and refuses with the SQLSTATE of an internal error.
"""

import socket
import socketserver
import ssl
import struct
import threading
from contextlib import contextmanager, suppress
from pathlib import Path
from select import select

from tools.stack import sql

from . import certificates

HOST = "localhost"
TLS_REQUEST, PROTOCOL_3, SEND_PASSWORD = (struct.pack("!i", number) for number in (80877103, 3 << 16, 3))


class Gateway(socketserver.ThreadingTCPServer):
    daemon_threads = True

    def __init__(self, server, accepts):
        super().__init__(("127.0.0.1", 0), Client)
        self.upstream, self.port, self.accepts = ("127.0.0.1", server["port"]), self.server_address[1], accepts
        self.room, self.clients, self.peak, self.refusals, self.users = 15, set(), 0, 0, set()
        self.roles = {}  # of the users who have another name on the server
        self.refused_logins, self.takes_options = [], True
        folder = Path(server["folder"])
        self.root, self.tls = certificates.make(folder, "gateway", HOST), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(folder / "gateway.crt", folder / "gateway.key")


class Client(socketserver.BaseRequestHandler):
    def handle(self):
        with suppress(OSError):
            while receive(self.request) != TLS_REQUEST:
                self.request.sendall(b"N")
            self.request.sendall(b"S")
            with self.server.tls.wrap_socket(self.request, server_side=True) as client:
                self.log_in(client)
        self.server.clients.discard(self)

    def log_in(self, client):
        gateway, words = self.server, receive(client)[4:].decode().split("\0")
        startup = dict(zip(words[:-2:2], words[1:-2:2], strict=True))
        send(client, b"R", SEND_PASSWORD)
        exactly(client, 1)
        if not gateway.accepts(startup["user"], receive(client)[:-1].decode()):
            gateway.refused_logins.append(startup["user"])
            send(client, b"E", b"SFATAL\0C28P01\0Mpassword authentication failed\0\0")
        elif startup.get("options") and not gateway.takes_options:
            gateway.refused_logins.append(f"{startup['user']} with options")
            send(client, b"E", b"SFATAL\0C0A000\0Mstartup options are not supported\0\0")
        elif len(gateway.clients) >= gateway.room:
            gateway.refusals += 1
            send(client, b"E", b"SFATAL\0CXX000\0M(EMAXCONNSESSION) max clients reached in session mode\0\0")
        else:
            gateway.clients.add(self)
            gateway.users.add(startup["user"])
            gateway.peak = max(gateway.peak, len(gateway.clients))
            startup["user"] = gateway.roles.get(startup["user"], startup["user"])
            kept = "".join(f"{name}\0{startup.get(name, '')}\0" for name in ("user", "database", "application_name"))
            with socket.create_connection(gateway.upstream) as server:
                send(server, b"", PROTOCOL_3 + f"{kept}\0".encode())
                carry({client: server, server: client})


def carry(peers):
    for each in peers:
        each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    while True:
        for ready in select(peers, [], [])[0]:
            if not (data := ready.recv(1 << 16)):
                return
            peers[ready].sendall(data)


def send(peer, kind, body):
    peer.sendall(kind + struct.pack("!i", len(body) + 4) + body)


def receive(peer):
    return exactly(peer, struct.unpack("!i", exactly(peer, 4))[0] - 4)


def exactly(peer, count):
    data = b""
    while len(data) < count:
        if not (more := peer.recv(count - len(data))):
            raise ConnectionResetError
        data += more
    return data


@contextmanager
def before(server, accepts):
    """`accepts(user, password)` decides about each login. A test that expects a refusal has to clear `refused_logins`."""
    [[logins]] = sql.execute(server, "show hba_file")
    Path(logins).write_text("host all all 127.0.0.1/32 trust\n")
    sql.execute(server, "select pg_reload_conf()")
    with Gateway(server, accepts) as gateway:
        threading.Thread(target=gateway.serve_forever, daemon=True).start()
        try:
            yield gateway
        finally:
            gateway.shutdown()
    assert not gateway.refused_logins, f"logins were refused: {gateway.refused_logins}"
