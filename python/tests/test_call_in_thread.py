"""A process does not fork while one of the library's own threads is exiting."""

import ctypes
import os
import sys
import threading
import time
from pathlib import Path
from types import SimpleNamespace

import pytest
import sqlalchemy as sa
import tailcar
from tailcar import _call_in_thread
from tailcar._call_in_thread import call_in_thread
from tailcar._enqueuing import wake as _wake
from tailcar._sqlalchemy import identity
from test_sqlalchemy import url_of
from test_wake import sqs  # noqa: F401

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="only Linux lists a process's threads")


@pytest.fixture
def slowed(monkeypatch):
    """The threads that have called `slow_down_exit`. A fork may wait long for them, so that a busy machine changes no result."""
    monkeypatch.setattr(_call_in_thread, "LONGEST_WAIT_S", 60)
    return []


def slow_down_exit(slowed):
    """Gives this thread a native destructor, as OpenSSL does. This one sleeps for 0.3 s, after `Thread.join` has returned."""
    libc, key = ctypes.CDLL(None), ctypes.c_uint()
    assert libc.pthread_key_create(ctypes.byref(key), libc.usleep) == 0
    assert libc.pthread_setspecific(key, ctypes.c_void_p(300_000)) == 0
    slowed.append(Path(f"/proc/self/task/{threading.get_native_id()}"))


def fork():
    os.waitpid(os.fork() or os._exit(0), 0)


@pytest.mark.usefixtures("sqs")
def test_fork_after_a_wake_up_waits_until_its_thread_has_exited(slowed):
    _wake._current().client().meta.events.register("before-send", lambda **_: slow_down_exit(slowed))

    tailcar.wake()
    fork()

    assert [thread.exists() for thread in slowed] == [False]


def test_fork_after_asking_an_engine_for_its_database_waits_until_that_thread_has_exited(outbox, slowed):
    engine = sa.create_engine(url_of(outbox.url))
    sa.event.listen(engine, "connect", lambda *_: slow_down_exit(slowed))

    identity._ask(engine)
    fork()

    assert [thread.exists() for thread in slowed] == [False]


def sleeps_of_fork():
    sleeps = []
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(_call_in_thread, "time", SimpleNamespace(monotonic=time.monotonic, sleep=sleeps.append))
        fork()
    return len(sleeps)


def test_thread_that_does_not_exit_delays_only_one_fork(monkeypatch):
    monkeypatch.setattr(_call_in_thread, "LONGEST_WAIT_S", 0.05)
    returns, exits = threading.Event(), threading.Event()
    future = call_in_thread(returns.wait, "stuck")
    future.add_done_callback(lambda _: exits.wait())
    returns.set()
    future.result()

    fork()
    sleeps = sleeps_of_fork()
    exits.set()

    assert sleeps == 0


def test_fork_waits_neither_for_a_call_that_hangs_nor_for_a_coroutine_of_gevent(monkeypatch):
    fork()
    returns = threading.Event()
    call_in_thread(returns.wait, "hanging")
    monkeypatch.setattr(threading.Thread, "start", threading.Thread.run)
    call_in_thread(int, "coroutine")

    sleeps = sleeps_of_fork()
    returns.set()

    assert sleeps == 0
