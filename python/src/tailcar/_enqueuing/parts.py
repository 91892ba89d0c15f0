"""Enqueues a parent with its parts, and adds parts to it later. The rules about both are in SQL."""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from .plan import Plan, follow, follow_async
from .request import Enqueued, JobRequest, enqueuing, is_in_transaction, requests, slices


def add_parts(db: object, parent_id: str | None, parts: Iterable[JobRequest]) -> list[Enqueued]:
    """Adds parts, from `JobType.job`, to a parent that is still waiting. A part's handler passes `job.parent_id`.

    Raises `InvalidParts` if the parent is unknown, released or cancelled, or if a part conflicts with an existing job.
    """
    return follow(adding(parent_id, parts), db)


async def add_parts_async(db: object, parent_id: str | None, parts: Iterable[JobRequest]) -> list[Enqueued]:
    """`add_parts` for an asynchronous connection or session."""
    return await follow_async(adding(parent_id, parts), db)


def adding(parent_id: str | None, parts: Iterable[JobRequest]) -> Plan[list[Enqueued]]:
    # The SQL function takes a null for the wish to enqueue ordinary jobs.
    if not isinstance(parent_id, str):
        raise TypeError(f"parent_id must be a job's id, not {parent_id!r}: only a part has a `job.parent_id`")
    added: list[Enqueued] = []
    for some in (yield from _in_slices(requests(parts))):
        added += yield enqueuing(some, parent_id)
    return added


def enqueuing_one(job: JobRequest) -> Plan[Enqueued]:
    """Writes a job. If it has no key and more parts than fit into one statement, further statements add the rest."""
    # A key covers only the parts of the first statement, so a repeat that differed in the others would be taken for the same.
    first, *rest = yield from _in_slices(job._parts if job._parts and job._key is None else ())
    enqueued: Enqueued = (yield enqueuing([replace(job, _parts=first) if rest else job]))[0]
    for some in rest:
        yield enqueuing(some, enqueued.id)
    return enqueued


def _in_slices(parts: Sequence[JobRequest]) -> Plan[list[Sequence[JobRequest]]]:
    """In autocommit mode the parts stay together, or the parent could be released between two statements."""
    found = slices(parts, range(len(parts)))
    if len(found) == 1 or not (yield from is_in_transaction()):
        return [parts]
    return [[parts[at] for at in positions] for positions in found]
