"""Integration events: messages for the queues of other services."""

import json
from collections.abc import Mapping

from ._call import Call

PUBLISH = "select tailcar_outbox.tailcar_publish(:queue, :body, cast(:attributes as json), :ordering_key, :id)"


def publish(
    db: object,
    queue: str,
    body: str,
    *,
    attributes: Mapping[str, str] | None = None,
    ordering_key: str | None = None,
    id: str | None = None,
) -> str:
    """Writes an event in the transaction of `db`, and returns its id. It is sent if and only if that commits.

    Events with the same `ordering_key` reach a FIFO queue in order. The same `id` again writes nothing.
    """
    return _publish(queue, body, attributes, ordering_key, id).run(db)


async def publish_async(
    db: object,
    queue: str,
    body: str,
    *,
    attributes: Mapping[str, str] | None = None,
    ordering_key: str | None = None,
    id: str | None = None,
) -> str:
    """`publish` for an asynchronous connection or session."""
    return await _publish(queue, body, attributes, ordering_key, id).run_async(db)


def _publish(queue: str, body: str, attributes: Mapping[str, str] | None, ordering_key: str | None, id: str | None) -> Call[str]:
    if not isinstance(body, str):
        raise TypeError(f"an event's body must be text, not a {type(body).__name__}")
    written = json.dumps(dict(attributes)) if attributes else None
    parameters: dict[str, object] = {"queue": queue, "body": body, "attributes": written, "ordering_key": ordering_key, "id": id}
    return Call(PUBLISH, parameters, lambda row: row[0])
