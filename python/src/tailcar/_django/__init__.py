"""The implementation of `tailcar.django`.

- Connections. `connection` lends Django's connection to a handler, and `orm_thread` extends that to the async ORM. `sessions`
  closes the database sessions that Django opens by itself, and `tenant` resets their role and search path between jobs. `outages`
  recognises the errors of a lost database connection, and `strays` warns of writes outside the job's transaction.
- Tasks. `task` turns a Django task into a Tailcar handler, and `framework` hides the differences between the versions of Django's
  task framework. `reports` and `mail_limit` decide which failures are mailed to the addresses in the setting `ADMINS`.
- `manage.py`. `command` implements the management command `manage.py tailcar`, and `reloader` its option `--reload`. The
  management command starts a separate executable, which is also called `tailcar`. `login` finds the credentials with which
  Django connects to the database, so that the executable can use them too. `handover` passes Django's setup on to the Python
  processes that the executable starts. `project` finds the outbox's database, and `migrate` makes `manage.py migrate` install the
  outbox.
"""
