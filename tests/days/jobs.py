"""The jobs of `main.rs` in Python. `AT_ONCE` is their batch concurrency."""

import asyncio
import os
import socket
import time
from dataclasses import dataclass
from datetime import timedelta

import tailcar


@dataclass
class Work:
    wait: float = 0
    cpu: float = 0
    megabytes: int = 0
    is_refused: bool = False
    fails: bool = False


pipeline = tailcar.Pipeline()
if "AT_ONCE" in os.environ:
    pipeline.batch_concurrency("work", int(os.environ["AT_ONCE"]))
TIMEOUT = timedelta(seconds=int(os.environ["TYPE_TIMEOUT"])) if "TYPE_TIMEOUT" in os.environ else None


def ask_provider():
    if "PROVIDER" in os.environ:
        with socket.create_connection(os.environ["PROVIDER"].split(":")) as provider:
            if provider.recv(1) != b"y":
                raise tailcar.Busy("429", after=timedelta(seconds=1))


@pipeline.external(tailcar.JobType("call", Work, destination="work"), timeout=TIMEOUT)
def call(job):
    os.write(1, b"CALLED\n")
    if job.payload.fails:
        raise RuntimeError("500")
    if job.payload.is_refused:
        raise tailcar.Busy("429", after=timedelta(seconds=1))
    ask_provider()
    _memory = b"x" * (job.payload.megabytes << 20)
    time.sleep(3600 if os.path.exists(os.environ["OUTAGE_FILE"]) else job.payload.wait)
    stop, end = tailcar.stop_signal(), time.thread_time() + job.payload.cpu
    while time.thread_time() < end:
        if stop.is_set():
            raise RuntimeError("stopped")


@pipeline.external(tailcar.JobType("async-call", Work, destination="work"), timeout=TIMEOUT)
async def async_call(job):
    os.write(1, b"CALLED\n")
    if job.payload.fails:
        raise RuntimeError("500")
    ask_provider()
    await asyncio.sleep(job.payload.wait)
