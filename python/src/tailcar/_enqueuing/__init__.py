"""Writes jobs and events in the caller's transaction.

`job_type` and `events` are what a service calls. `payload` encodes a payload, `request` builds the statement, `call` runs it on the
caller's connection, and `wake` wakes an on-demand relay. `trace` supplies the trace header. `sqlalchemy_calls` runs a
call through a session, and `other_databases` checks that a call in Django belongs to no transaction that it cannot join.
"""
