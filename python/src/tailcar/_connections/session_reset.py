"""Removes what a job has left in a database session: settings, a role, temporary tables, advisory locks and cursors.

Settings that the session had before are restored. PostgreSQL cannot list custom ones, such as `app.region`, so the caller must also
repeat the service's connect hooks.

A pooler may run each transaction on another server connection. So a reset does nothing except on the one from which its values were
read, and can neither spread a setting over the pool nor erase what the pooler has set on the others.
"""

from contextlib import closing
from typing import Any, NamedTuple

from .._libpq import first_row

# Identifies a server connection. Process ids repeat, also among the servers behind one pooler.
BACKEND = "concat_ws(' ', pg_backend_pid(), inet_client_port(), extract(epoch from pg_postmaster_start_time()))"
# The role comes last, since it may not be allowed to change the other settings, and a change of the user resets it.
READ = f"""select {BACKEND}, format('set local role %I;', current_setting('role')),
                  quote_literal(json_object_agg(name, current_setting(name)
                                                order by name = 'role', name = 'session_authorization')),
                  exists (select from pg_proc
                           where proname = 'tailcar_reset_session' and has_schema_privilege(pronamespace, 'usage')
                             and has_function_privilege(oid, 'execute'))::text
             from (select name from pg_settings where source = 'session' and name !~ '^transaction_'
                   union values ('role'), ('session_authorization')) as kept"""
RESET = "select tailcar_outbox.tailcar_reset_session({settings}) where {is_same}"
# The service's other databases have no outbox, and so lack that function.
RESET_ELSEWHERE = """do $tailcar$ begin if {is_same} then
                         reset all; reset session authorization; reset role; execute 'close all'; unlisten *; discard temp;
                         perform pg_advisory_unlock_all(), count(set_config(key, value, false)) from json_each_text({settings});
                     end if; end $tailcar$"""


class Baseline(NamedTuple):
    """The state of one server connection before a job. The fields are the columns of `READ`."""

    backend: str
    own_role: str
    """The statement that undoes a change of role until the end of the transaction."""
    settings: str
    """An SQL literal with a JSON object of names and values."""
    has_outbox: str

    @classmethod
    def read(cls, cursor: Any) -> "Baseline":
        return cls(*first_row(cursor, READ))

    def is_behind_pooler(self, raw: Any) -> bool:
        """A pooler announces a process id of its own to the connection `raw`."""
        return int(self.backend.split()[0]) != int(raw.info.backend_pid)

    def statement(self) -> str:
        """Returns the statement that restores this state."""
        return (RESET if self.has_outbox == "true" else RESET_ELSEWHERE).format(settings=self.settings, is_same=self._is_same())

    def restore(self, cursor: Any) -> bool:
        """Returns `False` if a pooler has chosen another server connection. The caller must then replace its own connection.

        Some settings follow a pooler's client, such as the time zone, and RDS Proxy ties a client to a session that it changes.
        """
        with closing(cursor):
            cursor.execute(self.statement())
            if cursor.description is None:
                cursor.execute(f"select true where {self._is_same()}")
            return cursor.fetchone() is not None

    def _is_same(self) -> str:
        return f"{BACKEND} = '{self.backend}'"
