"""Today's version of bank.py, in which a dead booking gets a failure job."""

import tailcar
from bank import TYPES, Numbered, pipeline, record

failed = tailcar.JobType("booking-failed", Numbered)
pipeline.transaction(failed)(record)
pipeline.on_failure(TYPES["booking"], failed)
