"""The parts of an attempt, which `_runner` puts together for any host.

`handler` calls the user's function, inside the user's `hook`. `attempt` decides whether a handler that has returned has succeeded,
`failure` what an exception means, and `log` reports both. `stop`, `deadline` and `thread_clock` stop a handler. `loop`,
`shared_loop` and `lifespan` hold what a process's jobs share.
"""
