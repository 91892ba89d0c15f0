"""Runs the handler of a claimed job, in any host.

`runner` calls the handler inside the user's `hook`, and within `transaction` if it writes rows. `attempt` decides whether a handler
that has returned has succeeded, and `failure` what an exception means. `strays` refuses writes outside the transaction. `stop`,
`deadline` and `thread_clock` stop a handler. `loop`, `shared_loop` and `lifespan` hold what a process's jobs share.
"""
