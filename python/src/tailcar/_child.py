"""A process of `tailcar worker`: loads the pipeline, perhaps forks, and then runs the jobs that it is sent.

The worker's parent process, which is written in Rust, claims the jobs and sends them here. The first job decides whether this
process runs jobs one at a time (`_worker.solo`) or in threads (`_worker.threads`).
"""

import sys
from contextlib import ExitStack, closing, suppress
from datetime import timedelta
from typing import Any

from . import _app, _green, _lifeline, _memory, _output
from ._connections import watchdog as _watchdog
from ._connections.login import DEFAULTS, Fetch, Login, of_url
from ._pipeline import PROTOCOL, Pipeline
from ._preload.fork_server import ForkServer
from ._running import log as _log
from ._running.failure import explain, is_obstacle
from ._running.lifespan import LifespanFailed
from ._worker import solo, threads
from ._worker.attempts import Attempts
from ._worker.parent import Message, Parent
from ._worker.shutdown import Shutdown


def main(app: str, at_end: ExitStack) -> None:
    parent = Parent()
    start = parent.receive()
    if start is None:
        return
    try:
        if start["protocol"] != PROTOCOL:
            raise SystemExit("the library is not compatible with the CLI: install the same version of tailcar and tailcar-cli")
        _lifeline.hold(start["lifeline"])
        lease, shutdown = timedelta(seconds=start["lease"]), Shutdown(start["shutdown"])
        fork_server = ForkServer(start["lifeline"]) if start["preload"] else None
        loaded = _app.load_for_command(app)
        pipeline = loaded.pipeline
        # Set logging up only after the import, so that a configuration which the user's code has made is respected.
        _output.start(app, as_json=start["logs_json"])
        login = _log_in(loaded)
        if fork_server or start["threads"] > 1:
            _import_the_rest(pipeline)
        _green.warn_of_async(pipeline._async_types(), side_by_side=start["threads"] > 1)
        if fork_server:
            fork_server.prepare()
            at_end.callback(fork_server.skip_destructors)
            parent.send({"ready": {"megabytes": 0}})
            # This process is the fork server, from which the processes that run jobs are forked. `serve` returns `True` in each of
            # those, which carries on below. In the fork server it returns `False` when the worker ends.
            if not fork_server.serve(parent.socket):
                return
        _watchdog.start()
        shutdown.listen()
        clock = solo.SignalClock(lease)
        clock.listen()
        attempts = Attempts(pipeline, login, lease, shutdown)
        attempts.expects_other_releases = True
        attempts.start()
    except LifespanFailed as error:
        # The worker keeps trying, since a server that the lifespan connects to may be unavailable only for now.
        parent.send({"refused": {"error": explain(error), "is_passing": True}})
        raise
    except BaseException as error:
        is_transient = isinstance(error, Exception) and is_obstacle(error)
        parent.send({"refused": {"error": explain(error), "is_passing": is_transient}})
        if is_transient:
            return
        raise
    megabytes = _memory.unshared_peak_megabytes if fork_server else _memory.peak_megabytes

    def ready() -> Message:
        return {"ready": {"megabytes": megabytes() if start["limits_memory"] else 0}}

    with closing(attempts), suppress(ConnectionError):
        parent.send(ready())
        while not attempts.loop.run_until_readable(parent.descriptor, attempts.keep_seconds):
            pass
        if (first := parent.receive()) and "thread" in first:
            threads.serve(first, attempts, parent, start["threads"], ready)
        else:
            solo.serve(first, attempts, parent, clock, ready)


def _log_in(loaded: _app.Loaded) -> Fetch:
    """Tells the pipeline's driver how to log in, and returns the function that fetches a login. It opens no connection."""
    url = loaded.variables.get("DATABASE_URL")
    # Pass on nothing but the URL if there is one, so that DATABASE_TLS does not override the URL's own `sslmode`.
    login = Login({"DATABASE_URL": url} if url else loaded.variables, loaded.ask_django)
    loaded.pipeline._driver._follow(login)
    loaded.pipeline._driver._log_in(DEFAULTS | of_url(url) if url else login.fetch())
    return login.fetch


def _import_the_rest(pipeline: Pipeline[Any]) -> None:
    """Builds the pydantic validators of all payloads, results and checkpoints now, instead of at their first job.

    Otherwise each forked process would repeat that work, and a thread would spend part of its first job's timeout on it.
    """
    _log.enable()
    for handler in pipeline._handlers.values():
        # If pydantic refuses a payload class, only the jobs of that type should fail, and not the start of the process.
        with suppress(Exception):
            job_type = handler.job_type
            _ = [codec.adapter for codec in (job_type._codec, job_type._result, job_type._checkpoint) if codec]


if __name__ == "__main__":
    with ExitStack() as stack:
        main(sys.argv[1], stack)
