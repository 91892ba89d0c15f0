"""Ends a process that a handler has forked, as soon as it leaves the handler.

Such a process shares its parent's connections. If it returned into Tailcar's code, it would go on as a second consumer.
"""

import os
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def ending_forks() -> Iterator[None]:
    """Makes any process that is forked within the block exit at the block's end."""
    process, status = os.getpid(), 0
    try:
        yield
    except BaseException as error:
        code = error.code if isinstance(error, SystemExit) else 1
        status = code if isinstance(code, int) else int(code is not None)
        raise
    finally:
        if os.getpid() != process:
            os._exit(status)
