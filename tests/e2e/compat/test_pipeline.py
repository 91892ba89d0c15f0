"""A user's pipeline on its own schema: built with the release and with today's crates, it takes turns on one database."""

import pytest

from e2e.support.release import WITH_PIPELINE

from . import snapshot, stored
from .examples import on_todays_crates
from .pipeline import PipelineStack
from .stack import released_event
from .workspace import TODAY

LEFT = {
    "succeeded": "succeeded",
    "by SQL": "succeeded",
    "dead": "dead",
    "retrying": "retrying",
    "claimed": "running",
    "lost": "queued",
    "in flight": "queued",
    "unsent": "queued",
    "scheduled": "scheduled",
    "cancelled": "cancelled",
}
FINISHED = dict.fromkeys(LEFT, "succeeded") | {"cancelled": "cancelled"}


@pytest.mark.releases(*WITH_PIPELINE)
class TestPipeline:
    def test_upgrade_and_rollback_of_a_pipeline_keep_every_row_and_finish_all_work_once(self, release, old, servers):
        self.release, self.old, new = release, old, on_todays_crates(release)
        self.stack = PipelineStack(servers.now, servers.folder, old)
        self.hand_over(1, old, new, template=TODAY)
        self.hand_over(2, new, old, template=old)
        # Now the release writes to today's schema, and today's functions get the release's variables and permissions.
        self.hand_over(3, old, new, template=old)

    def hand_over(self, turn, writer, reader, template):
        stack, self.keys = self.stack, {name: f"{name} № {turn}" for name in LEFT}
        self.leave_work_in_every_state(writer)
        assert self.states() == LEFT
        if turn == 1:
            stored.keep(self.release, "ledger", stack.now["postgres"])
        [[dead]] = stack.rows(f"select job_id from job where job_key = '{self.keys['dead']}'")
        tables = snapshot.columns(stack)
        before, offered = snapshot.rows(stack, tables) | snapshot.grants(stack), snapshot.routes(stack, dead)

        stack.install(reader, template)

        assert before - snapshot.rows(stack, tables) - snapshot.grants(stack) == set(), "lost in the deploy"
        if reader is not self.old:
            assert offered - snapshot.routes(stack, dead) == set(), "no longer offered"
        self.take_over(dead)
        self.repeated_input_and_messages_change_nothing((writer, reader), tables)
        self.each_effect_is_there_once()

    def leave_work_in_every_state(self, code):
        stack, keys = self.stack, self.keys
        stack.rows(f"insert into trouble values ('{keys['dead']}', true), ('{keys['retrying']}', false)")
        stack.do("reconciler", released_event("reconciler"))  # enqueues the schedule's ticks
        stack.rows(f"""
            set role service;
            select tailcar_enqueue_job('entry', '{{"name": "{keys["by SQL"]}", "cents": -700}}', '{keys["by SQL"]}', 'ledger')""")
        stack.write(code, "publish", keys["succeeded"])
        self.enqueue(code, "succeeded", "dead", "retrying")
        stack.work()
        self.enqueue(code, "claimed")
        stack.kill_in_handler("ledger", "entry", lambda: self.states()["claimed"] == "running")
        self.enqueue(code, "lost")
        stack.do("relay")
        list(stack.take(stack.now["queues"]["ledger"]))
        self.enqueue(code, "in flight")
        stack.do("relay")
        self.enqueue(code, "unsent")
        stack.write(code, "publish", keys["unsent"])
        for name in ("scheduled", "cancelled"):
            stack.write(code, "schedule", keys[name])
        assert stack.write(code, "cancel", keys["cancelled"]) == "Cancelled { was: Scheduled }"

    def take_over(self, dead):
        stack = self.stack
        stack.rows("truncate trouble")
        stack.tailcar(self.old, "redrive", dead, "--stack=tailcar", "--why=repaired", "--yes")
        for wait, expected in [("1 hour", FINISHED | {"scheduled": "scheduled"}), ("1 day", FINISHED)]:
            stack.elapse(wait)
            for function in ("monitor", "reconciler", "janitor"):
                stack.do(function, released_event(function))
            stack.work()
            assert self.states() == expected

    def repeated_input_and_messages_change_nothing(self, programs, tables):
        """So both versions compute the same ids."""
        stack = self.stack
        before = snapshot.rows(stack, tables)
        for code in programs:
            assert {stack.write(code, "enqueue", key) for key in self.keys.values()} == {"false"}
            assert stack.write(code, "state", self.keys["dead"]) == "Some(Succeeded)"
            stack.write(code, "publish", self.keys["unsent"])
        stack.deliver("ledger", [body for (body,) in stack.rows("select body from outbox_event where event_type = 'entry'")])
        assert snapshot.rows(stack, tables) == before

    def each_effect_is_there_once(self):
        stack, keys = self.stack, self.keys
        entries = [name for (name,) in stack.rows("select name from entry where cents = -700") if name in keys.values()]
        assert sorted(entries) == sorted(key for name, key in keys.items() if name != "cancelled")
        events = [message["Body"] for batch in stack.take(stack.event_queues["audit.fifo"]) for message in batch]
        assert events == [keys["succeeded"], keys["unsent"]]
        ticks = [key for (key,) in stack.rows("select job_key from job where job_type = 'tick' and status = 'SUCCEEDED'")]
        assert ticks
        assert len(ticks) == len(set(ticks))

    def enqueue(self, code, *names):
        for name in names:
            assert self.stack.write(code, "enqueue", self.keys[name]) == "true"

    def states(self):
        found = dict(self.stack.rows("select job_key, tailcar_job_state(job_id) from job"))
        return {name: found.get(key) for name, key in self.keys.items()}
