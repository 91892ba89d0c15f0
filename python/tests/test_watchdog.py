"""A large write waits for a server that is slow, and fails if the server has vanished. The server here is a bare socket."""

import socket
import sys
from contextlib import suppress

import pytest
from subject import until
from tailcar._connections import watchdog as _watchdog

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the watchdog reads the state of Linux's TCP")

IP_MINTTL = 21


def vanish(own):
    """The socket drops all that arrives, before TCP can acknowledge it, since no packet has so high a time to live."""
    own.setsockopt(socket.IPPROTO_IP, IP_MINTTL, 255)


def can_write(client):
    """Fills all buffers, and has the watchdog look."""
    try:
        with suppress(BlockingIOError):
            while True:
                client.send(bytes(65536), socket.MSG_DONTWAIT)
    except BrokenPipeError:
        return False
    _watchdog.check()
    return True


@pytest.fixture
def sockets(monkeypatch):
    monkeypatch.setattr(_watchdog, "SILENT_SECONDS", 0.3)
    monkeypatch.setattr(_watchdog, "CONNECT_SECONDS", 0.5)
    with socket.create_server(("127.0.0.1", 0)) as listener, socket.create_connection(listener.getsockname()) as client:
        _watchdog.watch(client.fileno())
        with listener.accept()[0] as server:
            yield listener, server, client


def stall(client):
    until(lambda: can_write(client) and _watchdog._State.of(client).is_silent)


@pytest.mark.parametrize("listens", [True, False])
def test_server_that_does_not_read_keeps_its_connection(sockets, listens):
    listener, _, client = sockets
    if not listens:
        listener.close()

    stall(client)

    assert can_write(client) and can_write(client)


def test_server_that_vanishes_while_it_does_not_read_is_noticed_without_the_probes_of_tcp(sockets, monkeypatch):
    monkeypatch.setattr(_watchdog, "UNANSWERED_MAX", 100)
    listener, server, client = sockets
    stall(client)

    vanish(listener)
    vanish(server)

    until(lambda: not can_write(client))


def test_dropped_connection_is_noticed_although_its_address_still_responds(sockets, monkeypatch):
    # The listener would stop responding once the watchdog's own connections had filled its backlog.
    monkeypatch.setattr(_watchdog, "_is_reachable", lambda address: True)
    _, server, client = sockets

    vanish(server)

    until(lambda: not can_write(client))
