"""Handlers that use no ORM."""

import tailcar

from . import Driver

DRIVER = Driver(
    tailcar.Pipeline,
    lambda job, db: db.cursor().execute("insert into effect (job_id) values (%s)", [job.id]),
    lambda db, sql: db.cursor().execute(sql),
)
