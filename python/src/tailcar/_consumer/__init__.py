"""Consumes SQS messages, in Lambda, `tailcar run` and the pytest fixture.

`consumer` delivers one message. `batch` processes an event as `batch_rule` allows, perhaps with `batch_threads`, and `sandbox`
remembers what it has learned. `metrics` and `start_failure` report on it.
"""
