"""The database connections of a process that runs handlers.

`database` owns a host's connection, and `login` finds its credentials. `driver` is the interface that psycopg, SQLAlchemy and
Django implement, and `transaction` completes a job together with its handler's rows. `session_settings` sets a session up, and
`session_reset` cleans it between jobs. `login_guard` and `watchdog` deal with a server that refuses logins or has vanished.
"""
