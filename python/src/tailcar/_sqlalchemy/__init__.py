"""The implementation of `tailcar.sqlalchemy`.

A handler's session comes from the service's own factory, and only its binds are replaced. In place of each engine that leads to the
job's database it gets a *stand-in*: a `Connection` that has the engine's settings, but runs in the job's transaction.

- `connection` is the entry point, and runs one attempt.
- `sessions` wraps the service's factory, and `sample` finds out which engines that uses.
- `router` replaces an engine with a `stand_in` if `identity` finds that it leads to the job's database. `settings` reads the
  engine's settings, and `transaction` holds what the stand-ins of an attempt share.
- `after_commit` holds the session's listeners of that event until the job has committed.
- `version` checks SQLAlchemy's private attributes at the start.

The other modules deal with the service's own sessions and engines, whichever driver the pipeline has.

- `job_sessions` checks and ends the sessions that an attempt has used, and `scope` gives each attempt its own scoped sessions.
- `engines` refuses stray writes, and resets a pool's connections between jobs.
"""
