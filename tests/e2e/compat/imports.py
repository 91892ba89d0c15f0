"""The service in `programs/imports.rs`, whose jobs have steps, parts and stored schedules."""

import json
from typing import Any

from e2e.support.programs import until

from . import clock
from .service import Service

# No key prevents a second effect: only the claim does.
TABLES = "create table effect (effect text); create table trouble (effect text, is_fatal boolean)"
TROUBLE = "values ('alone page 2', false), ('halfway page 3', false), ('broken page 2', true), ('broken failed', false)"
FILES = ("alone", "done", "halfway", "behind", "broken", "nested", "added", "cancelled", "only")
PARENTS = {"import": 6, "folder": 1, "withdrawn": 1, "finished": 1}
"""How many parts each has."""
SETTLED = {
    **dict.fromkeys(["done", "only", "finished"], "succeeded"),
    **dict.fromkeys(["alone", "halfway", "broken failed"], "retrying"),
    **dict.fromkeys(["behind", "nested"], "queued"),
    **dict.fromkeys(["import", "folder"], "waiting"),
    **dict.fromkeys(["withdrawn", "cancelled"], "cancelled"),
    "broken": "dead",
}
LEFT = SETTLED | {"added": "queued"}
"""The state in which a release leaves each job. `behind` and `nested` wait for their turn, and nobody has counted `added` yet."""
STATES = """
select payload ->> 'name' || case when job_type = 'notice' then ' failed' else '' end, tailcar_job_state(job_id)
  from jobs where job_type <> 'reminder'"""


def job(job_type: str, name: str, **more: Any) -> dict[str, Any]:
    return {"job_type": job_type, "key": name, "payload": {"name": name}, **more}


def file(name: str, group: str | None = None) -> dict[str, Any]:
    return job("file", name, group=group or name, size=100)


class Imports(Service):
    WORKER = ("imports",)

    def enqueue(self) -> set[str]:
        """Returns the outcomes."""
        folder = job("summary", "folder", parts=[file("nested", "acme")])
        families = {
            "import": [file("done", "acme"), file("halfway", "acme"), file("behind", "acme"), file("broken"), folder],
            "finished": [file("only")],
        }
        alone = """select outcome from tailcar_enqueue_job('file', '{"name": "alone"}', 'alone')"""
        return {self.rows(alone)[0][0], *(self._enqueue_parent(*family) for family in families.items())}

    def leave_work_halfway(self) -> None:
        self.tailcar("migrate")
        self.rows(f"{TABLES}; insert into trouble {TROUBLE}")
        self.enqueue()
        self._enqueue_parent("withdrawn", [file("cancelled")])
        self.rows("select tailcar_cancel_job(tailcar_job_id('summary', '{\"key\": \"withdrawn\"}'))")
        self._schedule("kept", "Asia/Tokyo")
        clock.elapse(self.server, "1 hour")
        with self.worker():
            until(lambda: self.states() == SETTLED and self.reminded() == {"kept"})

        # The old version of the edited schedule still owes a tick, and no worker has seen the new one.
        self._schedule("edited", "Asia/Tokyo")
        clock.elapse(self.server, "1 hour")
        self._schedule("edited", "Europe/Berlin")
        added = json.dumps([file("added")])
        self.rows(f"""select tailcar_add_parts(tailcar_job_id('summary', '{{"key": "import"}}'), '{added}')""")

    def states(self) -> dict[str, str]:
        return dict(self.rows(STATES))

    def effects(self) -> list[str]:
        return [effect for (effect,) in self.rows("select effect from effect")]

    def reminded(self) -> set[str]:
        return {effect.split()[0] for effect in self.effects() if " reminder " in effect}

    def _enqueue_parent(self, name: str, parts: list[dict[str, Any]]) -> str:
        arguments = f"'summary', '{json.dumps({'name': name})}', '{name}', '{json.dumps(parts)}'"
        return str(self.rows(f"select outcome from tailcar_enqueue_parent({arguments})")[0][0])

    def _schedule(self, name: str, zone: str) -> None:
        self.rows(f"select tailcar_set_schedule('reminder', '{name}', '0 * * * *', '{zone}', '{json.dumps({'name': name})}')")
