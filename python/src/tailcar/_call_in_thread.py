"""Calls a function in a new thread, so that the caller can stop waiting for it, and can safely fork once it has the result.

A thread that has used OpenSSL takes one of OpenSSL's global locks while it exits. If the process forks just then, the lock stays
taken in the child, where a later TLS connection can hang for ever. A service that enqueues a job and then forks would run that risk
without having started any thread itself.

So once a call has ended, the next fork waits until Linux no longer lists the call's thread. `Thread.join` is not enough, because up
to Python 3.12 it returns while the thread is still exiting. A fork does not wait for a call that is still running, since that call
may hang. On other systems than Linux, a fork never waits.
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
    """Calls `function` in a new daemon thread with this `name`, and returns a future for its result or its exception."""
    future: Future[T] = Future()
    caller = threading.get_native_id()

    def run() -> None:
        try:
            hand_over = partial(future.set_result, function())
        except BaseException as error:
            hand_over = partial(future.set_exception, error)
        # Record this thread before handing over the result, because the caller may fork as soon as it has that. With gevent there
        # is nothing to record: this "thread" is only a coroutine in the caller's thread.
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
