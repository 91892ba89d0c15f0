"""Wakes the relay, the Lambda function that sends committed jobs to SQS, in an AWS stack with `Profile=on-demand`.

Without `TAILCAR_WAKE_URL` nothing happens here.

A wake-up is an SQS message. A writer, which is any code that enqueues or publishes, waits for it inside its own transaction. So a
wake-up must take little time, and must never raise. Each call to SQS runs in a thread, which the writer can stop waiting for, since
boto3's timeouts cover neither DNS nor fetching credentials.
"""

import asyncio
import atexit
import logging
import os
import re
import ssl
import threading
import time
from concurrent.futures import Future, wait
from contextlib import suppress
from functools import partial
from importlib.util import find_spec
from typing import Any

from .._call_in_thread import call_in_thread

log = logging.getLogger("tailcar")

VARIABLE = "TAILCAR_WAKE_URL"
LASTS_S = 2
"""After a wake-up message, no other is sent for this many seconds, since the woken relay keeps running for longer."""
PATIENCE_S = 0.9
"""The total number of seconds for which code that enqueues may be held up by slow calls to SQS.

`wake` promises to take at most a second. This is a little less, to allow for a busy machine.
"""
# A call to SQS that takes at least this many seconds counts as slow, and its time is deducted from `PATIENCE_S`.
SLOW_S = 0.2
RECOVERY_S = 30
"""After this many seconds without a slow call to SQS, the whole of `PATIENCE_S` is available again."""
LOG_SPACING_S = 60


def wake() -> None:
    """Wakes the relay, which sends committed jobs to SQS, if `TAILCAR_WAKE_URL` is set (for `Profile=on-demand`).

    Enqueuing, publishing, cancelling and rescheduling do that themselves. Call it when you have called one of the outbox's SQL
    functions directly, after the statement and before the commit. It takes at most a second, and only logs a failure.
    """
    if (waker := _current()) and (sending := waker.begin()):
        wait([sending], waker.patience())
        waker.stop_waiting(sending)


async def wake_async() -> None:
    """`wake` for asynchronous code."""
    if (waker := _current()) and (sending := waker.begin()):
        await asyncio.wait([asyncio.wrap_future(sending)], timeout=waker.patience())
        waker.stop_waiting(sending)


class _Waker:
    """Sends the SQS messages that wake the relay, and limits how long the code that enqueues jobs waits for SQS.

    It uses the wall clock, since the monotonic clock may stand still while a machine is suspended.
    """

    def __init__(self, url: str) -> None:
        self._url, self._lock = url, threading.RLock()
        self._client: Any = None
        self._sending: Future[None] = Future()
        self._sending.set_result(None)
        self._began_at = 0.0
        # When each of two warnings was last logged: that a call to SQS is late (`True`), and that one has failed (`False`). They
        # are rate-limited separately, or the first would suppress the second, which gives the cause.
        self._logged_at = {False: 0.0, True: 0.0}
        # This pair holds when a call to SQS was last slow, and for how many more seconds callers may wait after it.
        self._last_slow_call = (0.0, 0.0)
        self._lacks_boto3 = False

    def begin(self) -> Future[None] | None:
        """Starts sending a wake-up message in a thread, unless one was sent recently.

        Returns the future that the caller should wait for, or `None` if it should not wait.
        """
        with self._lock:
            if not self._lacks_boto3 and not _is_within(self._began_at, LASTS_S):
                self._began_at = time.time()
                try:
                    self._sending = call_in_thread(partial(self._send, self._began_at, self.patience()), "tailcar-wake")
                except RuntimeError as error:
                    self._fail(str(error))
            return self._sending if self.patience() and not self._sending.done() else None

    def patience(self) -> float:
        """Returns how many seconds the code that enqueues a job may still wait for SQS to accept a wake-up message.

        All slow calls share one budget. With a limit for each call, a slow SQS could cost a transaction a second for each of its
        jobs.
        """
        slow_at, left = self._last_slow_call
        if not _is_within(slow_at, RECOVERY_S):
            return PATIENCE_S
        return left if left >= SLOW_S else 0

    def stop_waiting(self, sending: Future[None]) -> None:
        if not sending.done():
            self._last_slow_call = (time.time(), 0)
            self._fail("timed out; if this persists, check the route to SQS and the credentials", is_late=True)

    def finish(self) -> None:
        wait([self._sending], PATIENCE_S)

    def client(self) -> Any:
        if self._client is None:
            import boto3
            from botocore.config import Config

            if not self._url.startswith(("https://", "http://")):
                raise ValueError(f"{self._url!r} is not a queue URL: copy it from the stack's outputs")
            # Take the region from the queue's URL. Otherwise boto3 would call the endpoint of its default region, whatever the URL
            # says.
            region = re.match(r"https://sqs\.([\w-]+)\.amazonaws\.com", self._url)
            config = Config(connect_timeout=2, read_timeout=2, retries={"total_max_attempts": 2})
            # Use a new session, since boto3's default session is not thread-safe.
            self._client = boto3.Session().client("sqs", region_name=region and region[1], config=config)
        return self._client

    def _send(self, began_at: float, patience: float) -> None:
        try:
            self.client().send_message(QueueUrl=self._url, MessageBody="wake")
        except ModuleNotFoundError as error:
            self._lacks_boto3 = True
            self._fail(f"{error}; install boto3")
        except Exception as error:
            self._fail(str(error))
        finally:
            took = time.time() - began_at
            # Deduct a slow call from the time that later callers may wait. In Lambda, skip a call that took longer than its caller
            # waited: the sandbox may have been frozen meanwhile, so the duration says nothing about SQS.
            if took >= SLOW_S and (took <= patience or not _is_lambda()):
                self._last_slow_call = (time.time(), patience - took)

    def _fail(self, error: str, *, is_late: bool = False) -> None:
        with self._lock:
            if _is_within(self._logged_at[is_late], LOG_SPACING_S):
                return
            # Let the next enqueue send a new wake-up at once. The check above allows this only once in `LOG_SPACING_S`, or a
            # lasting failure, such as a deleted queue, would cost a call to SQS for each job.
            self._began_at = 0.0
            self._logged_at[is_late] = self._logged_at[True] = time.time()
        log.disabled = False  # `dictConfig` may have disabled this logger: see `_running.log.enable`.
        log.warning("a wake-up to %s failed or is delayed, so jobs may wait for the next scheduled run: %s", VARIABLE, error)


_wakers: dict[tuple[str, int], _Waker] = {}


def _current() -> _Waker | None:
    url = os.environ.get(VARIABLE, "").strip()
    # Each process gets a waker of its own, since a forked process must share neither its parent's connection nor its lock.
    return _wakers.setdefault((url, os.getpid()), _Waker(url)) if url else None


def _is_within(moment: float, seconds: float) -> bool:
    return 0 <= time.time() - moment < seconds


def _is_lambda() -> bool:
    return "AWS_LAMBDA_RUNTIME_API" in os.environ


@atexit.register
def _finish() -> None:
    """Waits briefly at exit for a wake-up that is still being sent, which a short script would otherwise lose."""
    if waker := _current():
        waker.finish()


def _may_be_patched_later() -> bool:
    """Whether gevent or eventlet is installed, and has not yet monkey-patched `ssl`.

    If boto3 is imported before that patch, each of its calls afterwards fails with a `RecursionError`.
    """
    return ssl.SSLSocket.__module__ == "ssl" and any(map(find_spec, ("gevent", "eventlet")))


def load_early() -> None:
    """Creates the client while a Lambda function starts, or boto3's slow import could make the first wake-up late.

    Elsewhere that may fetch credentials over the network, and the process may yet fork.

    Errors are ignored here. They occur again at the first wake-up, which logs them.
    """
    with suppress(Exception):
        if _is_lambda() and (waker := _current()) and not _may_be_patched_later():
            waker.client()


# A consumer imports Tailcar before the service, which may monkey-patch. So `function` makes this call after both imports.
if "TAILCAR_APP" not in os.environ:
    load_early()
