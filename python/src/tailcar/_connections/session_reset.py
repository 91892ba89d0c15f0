"""Removes what a job has left in a database session: settings, a role, temporary tables, advisory locks and cursors.

Settings that the session had before its first job are restored. PostgreSQL cannot list custom ones, such as `app.region`, so the
caller must also repeat the service's connect hooks.
"""

from contextlib import closing
from typing import Any, NamedTuple

READ = """select quote_literal(json_object_agg(name, current_setting(name) order by name = 'role')),
                 exists (select from pg_proc
                          where proname = 'tailcar_reset_session' and has_schema_privilege(pronamespace, 'usage')
                            and has_function_privilege(oid, 'execute'))
            from (select name from pg_settings where source = 'session' and name !~ '^transaction_'
                  union values ('role'), ('search_path')) as kept"""
RESET = "select tailcar_outbox.tailcar_reset_session({})"
# The service's other databases have no outbox, and so lack that function.
RESET_ELSEWHERE = """do $tailcar$ begin
                         reset all; reset session authorization; reset role; execute 'close all'; unlisten *; discard temp;
                         perform pg_advisory_unlock_all(), count(set_config(key, value, false)) from json_each_text({});
                     end $tailcar$"""


class Baseline(NamedTuple):
    """The state of a session before its first job."""

    settings: str
    """An SQL literal with a JSON object of names and values."""
    reset: str
    """The statement that restores this state."""

    @classmethod
    def read(cls, cursor: Any) -> "Baseline":
        with closing(cursor):
            cursor.execute(READ)
            settings, has_outbox = cursor.fetchone()
        return cls(settings, (RESET if has_outbox else RESET_ELSEWHERE).format(settings))

    def restore(self, cursor: Any) -> None:
        with closing(cursor):
            cursor.execute(self.reset)
