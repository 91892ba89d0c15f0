"""Calls a function in a new thread, so that the caller can stop waiting for it, and can safely fork once it has the result.

A thread that has used OpenSSL takes one of OpenSSL's global locks while it exits. If the process forks just then, the lock stays
taken in the child, where a later TLS connection can hang for ever. A service that enqueues a job and then forks would run that risk
without having started any thread itself.

So a fork waits until each thread whose call has ended is gone from Linux's list of the process's threads. `Thread.join` would not
do, because before Python 3.13 it returns before the thread has exited. A fork does not wait for a call that is still running, which
may hang, and does not wait at all on other systems.
"""

import os
import threading
import time
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from functools import partial
from typing import TypeVar

T = TypeVar("T")

# A thread normally exits at once. This limit is needed because Linux may later reuse the thread's id for one that keeps running.
LONGEST_WAIT_S = 1.0

# The native ids of the threads whose calls have ended since the last fork. Only the latest are kept, or the list would grow for
# ever in a process that does not fork.
_exiting: deque[int] = deque(maxlen=8)


def call_in_thread(function: Callable[[], T], name: str) -> Future[T]:
    """Returns the future result of `function`. The thread has that `name`, and does not keep the process from exiting."""
    future: Future[T] = Future()
    caller = threading.get_native_id()

    def run() -> None:
        try:
            hand_over = partial(future.set_result, function())
        except BaseException as error:
            hand_over = partial(future.set_exception, error)
        # With gevent, this "thread" is only a coroutine in the caller's thread, so no thread will exit.
        if threading.get_native_id() != caller:
            _exiting.append(threading.get_native_id())
        hand_over()

    threading.Thread(target=run, name=name, daemon=True).start()
    return future


def _wait_for_exits() -> None:
    deadline = time.monotonic() + LONGEST_WAIT_S
    while any(os.path.exists(f"/proc/self/task/{thread}") for thread in _exiting.copy()) and time.monotonic() < deadline:
        time.sleep(0.001)
    _exiting.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_wait_for_exits)
