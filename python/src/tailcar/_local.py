"""The Python half of the command `tailcar`, which starts this module with one of three tasks.

- `describe` prints the pipeline's description as JSON.
- `login` prints Django's current login to the database.
- `consume` is a consumer of `tailcar run`. It reads one SQS event per line of input, and responds with `ready` after each.
"""

import json
import logging
import multiprocessing
import os
import signal
import sys
import threading
from queue import SimpleQueue
from typing import Any, TextIO

from . import _app, _green, _output
from ._connections.login import Login
from ._consumer import batch as _batch
from ._consumer import start_failure as _start_failure
from ._consumer.consumer import Consumer
from ._errors import Error
from ._running.deadline import Deadline
from ._running.failure import explain

log = logging.getLogger("tailcar")

# A job's lease lasts this much longer than the time that `tailcar run` allows for its batch. The margin is short, because if
# `tailcar run` is killed, its jobs cannot run again until their leases have expired.
LEASE_MARGIN_SECONDS = 1.0
EXIT_SECONDS = 2.0
# Other batches wait for this process, so it does not follow a job's steps for long.
FOLLOW_SECONDS = 2.0


def main(task: str, app: str = "") -> None:
    # The `tailcar` command has started this process, and parses its standard output. Keep that for the responses, and send whatever
    # the user's code prints to standard error.
    responses = os.fdopen(os.dup(1), "w", buffering=1)
    os.dup2(2, 1)
    sys.stdout = sys.stderr
    code = 1
    try:
        if task == "describe":
            print(json.dumps(_describe(app)), file=responses)
        elif task == "login":
            from ._django.handover import current_login

            print(json.dumps(current_login()), file=responses)
        else:
            _consume(app, responses)
        code = 0
    finally:
        _limit_exit(code)


def _limit_exit(code: int) -> None:
    """Forces the exit after `EXIT_SECONDS` if the user's code has left threads running.

    Python would wait for those threads, which may never end, and the `tailcar` command that waits for this process would hang.
    """
    if any(not thread.daemon for thread in threading.enumerate() if thread is not threading.main_thread()):
        timer = threading.Timer(EXIT_SECONDS, os._exit, [code])
        timer.daemon = True
        timer.start()


def _describe(app: str) -> object:
    try:
        return _app.load_for_command(app).pipeline._describe()
    except ModuleNotFoundError as error:
        # If the pipeline's module exists and one of its own imports is missing, keep the traceback, which shows where.
        if not f"{app.partition(':')[0]}.".startswith(f"{error.name}."):
            raise
        raise Error(
            f"{error}: pass a dotted module path, such as shop.jobs, that is importable from the current directory"
        ) from None


def _consume(app: str, responses: TextIO) -> None:
    # Ignore Ctrl-C and SIGTERM. A terminal sends them to the whole process group, but `tailcar run`, which has started this
    # process, decides when it ends.
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: None)
    # Restore SIGTERM in processes that a handler forks, since a `multiprocessing` pool ends its workers with that signal.
    os.register_at_fork(after_in_child=lambda: signal.signal(signal.SIGTERM, signal.SIG_DFL))
    requests: SimpleQueue[Any] = SimpleQueue()
    is_idle, is_closed = threading.Event(), threading.Event()
    _green.start_before_import(_receive, os.fdopen(os.dup(0)), requests, is_idle, is_closed)
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)

    pipeline, variables, ask_django = _app.load_for_command(app)
    # Set logging up only after the import, so that a configuration which the user's code has made is respected.
    _output.start(app)
    pipeline._driver._follow(login := Login(variables, ask_django))
    consumer = Consumer(pipeline, login.parameters)
    consumer.follows_steps_for = FOLLOW_SECONDS
    _green.warn_of_async(pipeline._async_types(), side_by_side=bool(pipeline._batch_concurrency))
    started: set[str] = set()
    while True:
        is_idle.set()
        print("ready", file=responses)
        if (request := requests.get()) is None:
            break
        destination, deadline = request["destination"], Deadline(request["seconds"], LEASE_MARGIN_SECONDS)
        try:
            consumer.enter_lifespan(deadline)
        except Exception as error:
            log.error("cannot start jobs for %s yet: %s", destination, explain(error), exc_info=error)
            failure: Exception | None = error
        else:
            _batch.consume(consumer, destination, request["event"], deadline)
            failure = consumer.lifespan.failure()
        if failure:
            _start_failure.record(consumer.database, destination, failure)
            started.discard(destination)
        elif destination not in started and _start_failure.clear(consumer.database, destination):
            started.add(destination)
    consumer.close()
    is_closed.set()


def _receive(lines: TextIO, requests: SimpleQueue[Any], is_idle: threading.Event, is_closed: threading.Event) -> None:
    while True:
        _green.wait_for_input(lines.fileno())
        if not (line := lines.readline()):
            break
        is_idle.clear()
        requests.put(json.loads(line))
    # Standard input has closed, so `tailcar run`, which has started this process, has ended or was killed. An idle process gets a
    # moment to exit the pipeline's lifespan. A busy one exits at once, so that no job keeps running unsupervised.
    if is_idle.is_set():
        requests.put(None)
        is_closed.wait(EXIT_SECONDS)
    for child in multiprocessing.active_children():
        child.kill()
    os._exit(0)


if __name__ == "__main__":
    try:
        main(*sys.argv[1:])
    except Error as error:
        sys.exit(f"tailcar: {error}")
