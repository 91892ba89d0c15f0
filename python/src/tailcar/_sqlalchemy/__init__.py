"""What `tailcar.sqlalchemy` is made of.

A handler's session is the service's own, but for its binds. In place of each engine that leads to the job's database it gets
a `Connection` with that engine's settings, on the job's transaction.
"""
