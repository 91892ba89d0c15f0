"""Lets time pass for an outbox, so that tests need neither wait nor know which columns hold times."""

from tools.stack.paths import PROJECT

MOVE_BACK = (PROJECT / "shared/testkit/src/elapse.sql").read_text()


def elapse(interval: str) -> str:
    """Returns the statements that move each stored time back by `interval`, such as `2 h`. Run them as a superuser."""
    return f"select set_config('testkit.elapsed', '{interval}', true); {MOVE_BACK}"
