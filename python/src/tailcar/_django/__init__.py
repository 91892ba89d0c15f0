"""The implementation of `tailcar.django`.

- Connections. `connection` lends Django's connection to a handler, and `orm_thread` extends that to the async ORM. `sessions`
  closes the sessions that Django opens by itself, and `tenant` resets their role and search path. `outages` recognises a lost
  database, and `strays` warns of writes outside the job's transaction.
- Tasks. `task` turns a task into a handler, and `framework` hides the differences between the versions of Django's tasks. `reports`
  and `mail_limit` decide which failures are mailed to ADMINS.
- `manage.py`. `command` is `manage.py tailcar`, with `reloader` for `--reload`. `login` and `handover` pass Django's login and
  settings on to the command. `project` and `default_pipeline` build a pipeline from the tasks, and `migrate` installs the outbox.
"""
