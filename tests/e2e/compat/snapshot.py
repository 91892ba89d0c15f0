"""What a database defines, holds and permits, in forms that can be compared."""

import json
import re
import subprocess
from typing import Any

from tools.stack import postgres, sql
from tools.stack.servers import DATABASE

Server = dict[str, Any]
Rows = dict[str, list[dict[str, Any]]]

TABLES = """
select relname::text, oid::regclass::text from pg_class
 where relkind = 'r' and relnamespace::regnamespace::text in ('public', 'tailcar_outbox') and relname <> '_sqlx_migrations'"""
PERMISSIONS = """
with roles (role) as (select rolname from pg_roles where rolname ~ '^(tailcar_.*|functions|service)$' union select 'public'),
tables as (select oid, relname from pg_class
            where relkind = 'r' and relnamespace::regnamespace::text in ('public', 'tailcar_outbox')
              and relname <> '_sqlx_migrations')
select role::text, privilege, relname || '.' || attname, has_column_privilege(role, tables.oid, attnum, privilege)
  from roles, unnest('{select, insert, update}'::text[]) as privilege, tables
  join pg_attribute on attrelid = tables.oid and attnum > 0 and not attisdropped
union all
select role, privilege, relname, has_table_privilege(role, oid, privilege)
  from roles, unnest('{delete, truncate, trigger}'::text[]) as privilege, tables
union all
-- Any other function has only its caller's permissions.
select role, 'execute', format('%s(%s)', proname, oidvectortypes(proargtypes)), has_function_privilege(role, oid, 'execute')
  from roles, pg_proc where prosecdef and prorettype <> 'trigger'::regtype"""


def definitions(server: Server, schemas: list[str]) -> set[str]:
    """Each object as pg_dump writes it, without its comment, owner and permissions."""
    options = ["--schema-only", "--no-comments", "--no-owner", "--no-privileges", "--exclude-table=public._sqlx_migrations"]
    command = [postgres.programs() / "pg_dump", *options, *(f"--schema={name}" for name in schemas), postgres.url(server, DATABASE)]
    dump = re.sub(r"(?m)^\\.*", "", subprocess.check_output(command, text=True))
    return set(re.split(r"\n+--\n-- .*\n--\n+", dump)[1:])


def rows(server: Server) -> Rows:
    """The rows of each table by its name, in whichever schema it is."""
    tables = sql.execute(server, TABLES, DATABASE)
    selects = (f"select '{name}', coalesce(json_agg(stored), '[]') from {table} as stored" for name, table in tables)
    return dict(sql.execute(server, " union all ".join(selects), DATABASE))


def differences(before: Rows, after: Rows, changes: set[str]) -> set[str]:
    """The rows that only one side has. It ignores new tables and columns, and those in `changes`, such as `job.payload`."""
    found: set[str] = set()
    for table in before.keys() - changes:
        if before[table]:
            columns = [column for column in before[table][0] if f"{table}.{column}" not in changes]
            old, new = (
                {f"{table} {json.dumps([row[each] for each in columns])}" for row in side[table]} for side in (before, after)
            )
            found |= old ^ new
    return found


def permissions(server: Server) -> tuple[dict[str, set[str]], set[str]]:
    """What each role may do, also through others, and all that a role could be allowed."""
    allowed: dict[str, set[str]] = {}
    possible = set()
    for role, privilege, target, is_allowed in sql.execute(server, PERMISSIONS, DATABASE):
        possible.add(permission := f"{privilege} {target}")
        allowed.setdefault(role, set()).update([permission] * is_allowed)
    return allowed, possible
