"""A handler's connection goes silent behind a proxy that acknowledges its bytes, so that TCP never ends it."""

import select
import socket
import sys
import threading
from contextlib import suppress
from urllib.parse import urlsplit

import pytest
from worker_site import PRELOAD, Site

pytestmark = [pytest.mark.slow, pytest.mark.skipif(sys.platform != "linux", reason="the watchdog reads the state of Linux's TCP")]

QUICK = "from tailcar._connections import watchdog as _watchdog\n_watchdog.CHECK_SECONDS, _watchdog.SILENT_SECONDS = 0.1, 0.3"


class Proxy:
    """Swallows the first connection that sends `text`, as a proxy does that has lost its server without noticing."""

    def __init__(self, url, text):
        parts, self._text = urlsplit(url), text
        self._server, self._listener = (parts.hostname, parts.port), socket.create_server(("127.0.0.1", 0))
        self.url = url.replace(f":{parts.port}/", f":{self._listener.getsockname()[1]}/")
        self.has_swallowed = False
        threading.Thread(target=self._accept, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()

    def _accept(self):
        with suppress(OSError):
            while True:
                threading.Thread(target=self._carry, args=[self._listener.accept()[0]], daemon=True).start()

    def _carry(self, client):
        with suppress(OSError), client, socket.create_connection(self._server) as server:
            while data := (source := select.select([client, server], [], [])[0][0]).recv(65536):
                if source is client and self._text in data and not self.has_swallowed:
                    self.has_swallowed = True
                    server.close()
                    while client.recv(65536):
                        pass
                    return
                (server if source is client else client).sendall(data)


@pytest.mark.parametrize(
    "text", ["show transaction_isolation", "declare tailcar_guard", "insert into effect", "close tailcar_guard", "commit\0"]
)
def test_job_succeeds_once_after_its_connection_went_silent(outbox, start, tmp_path, text):
    site = Site(outbox, start, tmp_path, PRELOAD)
    with Proxy(outbox.url, text.encode()) as proxy:
        site.start(module=QUICK, DATABASE_URL=proxy.url)

        assert site.succeeded(site.add()) == (1, 1)

        assert proxy.has_swallowed


def test_slow_statement_keeps_its_connection(outbox, start, tmp_path):
    site = Site(outbox, start, tmp_path, PRELOAD)
    site.start(module=QUICK)

    job_id = site.add("db.execute('select pg_sleep(3)')")

    assert (site.succeeded(job_id), site.errors(job_id)) == ((1, 1), None)
