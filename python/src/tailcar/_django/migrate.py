"""Makes `manage.py migrate` run `tailcar migrate` with Django's login.

That command can upgrade an outbox while other processes are writing to it. Running the script of `tailcar migrate --print` as one
statement through Django's connection could not.
"""

import os
import re
import subprocess
import sys
from typing import Any, TextIO

from django.core.management import CommandError
from django.db import connections, router

from .._command import HAS_PROTOCOL, find_command
from .login import url_of

HAS_OTHER_OWNER = "select exists (select from pg_namespace where nspname = 'tailcar_outbox' and not pg_has_role(nspowner, 'usage'))"
HAS_RECORD = "select to_regclass('tailcar_outbox._sqlx_migrations') is not null"
APPLIED = "select version::text, encode(checksum, 'hex') from tailcar_outbox._sqlx_migrations where success"
# A migration's number and checksum, in the script that `tailcar migrate --print` writes.
PRINTED = re.compile(r"^\((\d+), text '.*', decode\('(\w+)', 'hex'\)", re.MULTILINE)


def migrate_outbox(using: str, verbosity: int, stdout: TextIO = sys.stdout, **_: object) -> None:
    database = connections[using]
    if database.vendor != "postgresql" or not router.allow_migrate(using, "tailcar"):
        return
    with database.cursor() as cursor:
        cursor.execute(f"select ({HAS_PROTOCOL}), ({HAS_OTHER_OWNER}), pg_backend_pid()")
        exists, has_other_owner, process = cursor.fetchone()
    if exists and has_other_owner:
        report = "The outbox belongs to another database user, and is left to that one's `tailcar migrate` or deploy."
    elif command := find_command():
        # If the server's process id differs from the one announced when connecting, a pooler is in between. `tailcar migrate` may
        # not work through a pooler, so there it is skipped if no migration is missing. On a direct connection it always runs, since
        # it also repairs permissions.
        if process != database.connection.info.backend_pid and _is_current(database, command):
            report = "The outbox is up to date."
        else:
            report = _migrate(command, url_of(database))
    else:
        raise CommandError("the app tailcar.django needs the command `tailcar` to migrate the outbox: install tailcar-cli")
    if verbosity:
        stdout.write(f"{report}\n")


def _is_current(database: Any, command: str) -> bool:
    """Whether the outbox has all the migrations that `command`, the `tailcar` executable, would apply.

    It queries through Django's connection, since the executable's own connection does not work with every pooler.
    """
    with database.cursor() as cursor:
        cursor.execute(HAS_RECORD)
        if not cursor.fetchone()[0]:
            return False
        cursor.execute(APPLIED)
        applied = set(cursor.fetchall())
    known = PRINTED.findall(subprocess.check_output([command, "migrate", "--print"], encoding="utf-8"))
    return bool(known) and applied.issuperset(known)


def _migrate(command: str, url: str) -> str:
    ended = subprocess.run(
        [command, "migrate"], env=os.environ | {"DATABASE_URL": url}, capture_output=True, text=True, check=False
    )
    if ended.returncode:
        raise CommandError(f"the outbox was not migrated: {ended.stderr.strip()}")
    sys.stderr.write(ended.stderr)
    return ended.stdout.strip()
