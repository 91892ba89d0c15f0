"""Runs several statements, of which each depends on those before, so that a call and its `_async` twin share their code."""

import asyncio
import time
from collections.abc import Generator
from typing import Any, TypeVar

from .call import Call

T = TypeVar("T")

Plan = Generator[Call[Any] | float, Any, T]
"""Yields a statement and gets its result, or yields the seconds to sleep."""


def follow(plan: Plan[T], db: object) -> T:
    answer = None
    try:
        while True:
            asked = plan.send(answer)
            if isinstance(asked, Call):
                answer = asked.run(db)
            else:
                time.sleep(asked)
    except StopIteration as end:
        result: T = end.value
        return result


async def follow_async(plan: Plan[T], db: object) -> T:
    answer = None
    try:
        while True:
            asked = plan.send(answer)
            answer = await (asked.run_async(db) if isinstance(asked, Call) else asyncio.sleep(asked))
    except StopIteration as end:
        result: T = end.value
        return result
