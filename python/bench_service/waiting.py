"""Jobs that only wait for the benchmark's server on loopback. `python -m waiting plain|async COUNT` enqueues them.

QUEUE names the queue that declares them, so that none pays for another's import.
"""

import asyncio
import logging
import os
import socket
import sys
from dataclasses import dataclass
from typing import Any

SERVER = ("127.0.0.1", int(os.environ["SERVER_PORT"]))


@dataclass
class Work:
    number: int


def call(number: int) -> None:
    with socket.create_connection(SERVER) as server:
        server.sendall(b"%d\n" % number)
        server.recv(1)


async def call_async(number: int) -> None:
    reader, writer = await asyncio.open_connection(*SERVER)
    writer.write(b"%d\n" % number)
    await reader.read(1)
    writer.close()


if os.environ["QUEUE"] == "Tailcar":
    import psycopg
    import tailcar

    TYPES = {kind: tailcar.JobType(kind, Work, destination="work") for kind in ("plain", "async")}
    pipeline = tailcar.Pipeline()
    pipeline.external(TYPES["plain"])(lambda job: call(job.payload.number))
    pipeline.external(TYPES["async"])(lambda job: call_async(job.payload.number))

    def enqueue(kind: str, count: int) -> None:
        with psycopg.connect(os.environ["DATABASE_URL"]) as db:
            tailcar.enqueue_all(db, [TYPES[kind].job(Work(number)) for number in range(count)])

elif os.environ["QUEUE"] == "Procrastinate":
    import procrastinate

    # It warns that its app is in the main module, and logs each job.
    logging.getLogger("procrastinate").setLevel(logging.ERROR)
    procrastinate_app = procrastinate.App(connector=procrastinate.PsycopgConnector(conninfo=os.environ["DATABASE_URL"]))
    deferred = procrastinate_app.task(name="call")(call_async)

    def enqueue(kind: str, count: int) -> None:
        jobs: list[dict[str, Any]] = [{"number": number} for number in range(count)]

        async def defer() -> None:
            async with procrastinate_app.open_async():
                await deferred.batch_defer_async(*jobs)

        asyncio.run(defer())

else:
    import celery

    celery_app = celery.Celery()
    delayed = celery_app.task(name="call")(call)

    def enqueue(kind: str, count: int) -> None:
        for number in range(count):
            delayed.delay(number)


if __name__ == "__main__":
    enqueue(sys.argv[1], int(sys.argv[2]))
