"""Moves the times in an outbox, since the database's clock cannot be moved."""

from typing import Any

from tools.stack import sql
from tools.stack.servers import DATABASE

# The times of market data are no moments in the outbox's life.
UPDATES = """
select format('update %I set %s', table_name, string_agg(format('%I = %1$I - $interval', column_name), ', '))
  from information_schema.columns
  join information_schema.tables using (table_schema, table_name)
 where table_schema = 'tailcar_outbox' and table_type = 'BASE TABLE' and udt_name = 'timestamptz' and is_generated = 'NEVER'
   and column_name <> 'window_start' and table_name not in ('tailcar_throughput', 'tailcar_type_throughput', 'tailcar_backlog')
 group by table_name"""


def elapse(server: dict[str, Any], interval: str) -> None:
    """It fires no trigger."""
    updates = [update.replace("$interval", f"interval '{interval}'") for (update,) in sql.execute(server, UPDATES, DATABASE)]
    sql.with_outbox(server, ";".join(["set session_replication_role = replica", *updates]), DATABASE)


def rewind(server: dict[str, Any]) -> None:
    """Makes a restored outbox as old as it was in its dump, so that no job has expired since."""
    [[age]] = sql.with_outbox(server, "select (max(greatest(created_at, finished_at)) - now())::text from jobs", DATABASE)
    elapse(server, age)
