"""The market's functions of the release and of today take turns on one database, and each finishes what the other left."""

import json

import pytest

from e2e.support.release import FIRST, WITH_GROUPS
from tools.stack.rehearsal import session
from tools.stack.say import step

from . import snapshot, stored
from .backlog import Backlog
from .market import MarketStack
from .stack import released_event
from .workspace import TODAY

FINAL = {
    "succeeded": "SUCCEEDED",
    "stale": "STALE",
    "expired": "EXPIRED",
    "bad payload": "BAD_PAYLOAD",
    "dismissed": "BAD_PAYLOAD",
}
DUE = dict.fromkeys(["unsent", "in flight", "redriven"], "PENDING")
STUCK = {"lost": "PENDING", "claimed": "CLAIMED", "retry": "RETRY", "exhausted": "ATTEMPTS_EXHAUSTED"}
EVENTS = {"sent": "PUBLISHED", "unsent": "NEW", "redriven": "NEW", "dead": "DEAD", "dismissed": "DEAD"}


def content(message):
    return {"body": message["Body"].strip()} | {name: each["StringValue"] for name, each in message["MessageAttributes"].items()}


class TestUpgrade:
    last_sequence = 0

    @pytest.fixture(autouse=True)
    def with_release(self, release, old):
        self.release, self.old = release, old

    def test_upgrade_and_rollback_keep_every_row_and_finish_all_work_once(self, servers):
        for workspace in (self.old, TODAY):
            workspace.build("tailcar")
        self.stack = MarketStack(servers.now, servers.folder, self.old)
        self.hand_over(range(40), self.old, TODAY, template=TODAY)
        self.hand_over(range(40, 44), TODAY, self.old, template=self.old)
        # Now the release writes to today's schema, and today's functions get the release's variables and permissions.
        self.hand_over(range(44, 48), self.old, TODAY, template=self.old)
        self.release_obeys_schedules_cancels_and_pauses()
        if self.release not in WITH_GROUPS:  # test_workers.py has the others
            self.release_starts_no_parked_job_until_groups_are_forgotten()

    def release_obeys_schedules_cancels_and_pauses(self):
        stack = self.stack
        stack.rows(
            "select tailcar_enqueue_job('tailcar-smoke', '{}', key, 'news', run_at => now() + wait::interval) "
            "from (values ('a', '0'), ('b', '1 day'), ('c', '1 day')) as job (key, wait)"
        )
        stack.tailcar(TODAY, "cancel", "c", "--stack=tailcar", "--why=unwanted", "--yes")
        stack.tailcar(TODAY, "pause", "news", "--stack=tailcar", "--why=outage")
        stack.install(self.old, template=self.old)

        for wait, expected in [
            ("0", ["queued", "scheduled", "cancelled"]),
            ("1 hour", ["succeeded", "scheduled", "cancelled"]),
            ("1 day", ["succeeded", "succeeded", "cancelled"]),
        ]:
            stack.elapse(wait)
            for function in ("monitor", "reconciler"):
                stack.do(function, released_event(function))
            stack.work()
            states = stack.rows("select tailcar_job_state(job_id) from job where job_key is not null order by job_key")
            assert [state for (state,) in states] == expected
            assert "CANCELLED" not in stack.request("api", "/pipeline")
            assert stack.request("api", "/v1/pipeline/actions")[0]["action"] == "PAUSE"

    def release_starts_no_parked_job_until_groups_are_forgotten(self):
        stack, states = self.stack, "select tailcar_job_state(job_id) from job where job_key like 'turn %' order by job_key"
        stack.install(TODAY, template=TODAY)
        stack.rows("""
            delete from tailcar_limit;
            insert into tailcar_limit (destination, concurrency, in_order, digest, held_until) values ('news', 1, true, '', now());
            select tailcar_enqueue_in_group('acme', 'tailcar-smoke', '{}', 'turn ' || n, 'news') from generate_series(1, 3) n""")
        stack.do("relay")
        stack.install(self.old, template=self.old)

        # The first release starts any job that has a message and has not been tried.
        if self.release != FIRST:
            [[message]] = stack.rows("select body from outbox_event join job using (job_id) where job_key = 'turn 2'")
            stack.deliver("news", [message])
        stack.elapse("1 hour")
        for function in ("monitor", "reconciler", "janitor"):
            stack.do(function, released_event(function))
        stack.work()
        assert stack.rows(states) == [["succeeded"], ["queued"], ["queued"]]

        assert stack.count("select tailcar_outbox.tailcar_forget_groups()") == 2
        stack.work()
        assert stack.rows(states) == [["succeeded"]] * 3

    def test_json_prices_of_17_digits_are_collected_again_without_a_new_generation(self, servers):
        """A parser that rounds their last digit otherwise would change the windows' digests."""
        bars = [
            {"timestamp": session._at(minute), "symbol": symbol, "volume": 1}
            | dict.fromkeys(["open", "high", "low", "close"], 150 + (minute * 4 + place) * 0.01 * 1.19)
            for minute in range(30)
            for place, symbol in enumerate(["AAPL", "AMD", "INTC", "MSFT"])
        ]
        config = session._config(self.old.root).replace('name = "bars"', 'name = "bars"\nrows = "$[*]"')
        for workspace in (self.old, TODAY):
            workspace.build("tailcar")
        stack = MarketStack(servers.now, servers.folder, self.old)
        s3 = stack.client("s3")
        for key in ("aapl.csv", "news.json"):
            s3.delete_object(Bucket=session.BUCKET, Key=key)
        for key, text in {"tailcar.toml": config, "bars.json": json.dumps(bars)}.items():
            s3.put_object(Bucket=session.BUCKET, Key=key, Body=text.encode())
        for code in (self.old, TODAY):
            stack.install(code, code)
            stack.do("collector", session.replay(0, 29))
            assert stack.count("select count(*) from price_bar") == len(bars)
            assert stack.count("select max(generation) from collection_window") == 1, code.name

    @pytest.mark.releases(FIRST)
    def test_release_shows_newer_triggers_and_leaves_what_it_cannot_explain_to_the_next_upgrade(self, servers):
        """AAPL falls overnight, and then the whole market does."""
        bars = ["timestamp,symbol,open,high,low,close,volume"]
        for minute in (-1052, -1051, *range(8)):
            for symbol in ("AAPL", "AMD", "INTC", "MSFT", "TSLA"):
                price = (80 if symbol == "AAPL" and minute >= 0 else 100) * (96 if minute >= 4 else 100)
                bars.append(f"{session._at(minute)},{symbol},{price},{price},{price},{price},1")
        jobs = "select payload ->> 'symbol', status from job where job_type = 'explain'"
        stack = MarketStack(servers.now, servers.folder, self.old)
        session.put(servers.now, TODAY.root)
        stack.client("s3").put_object(Bucket=session.BUCKET, Key="aapl.csv", Body="\n".join([*bars, ""]).encode())
        stack.install(TODAY, TODAY)
        stack.do("collector", session.replay(-1052, 7))
        stack.work()
        assert dict(stack.rows(jobs)) == {"AAPL": "PENDING", "*": "PENDING"}

        session.put(servers.now, self.old.root)
        for code, state in [(self.old, "RETRY"), (TODAY, "SUCCEEDED"), (self.old, "SUCCEEDED")]:
            stack.install(code, code)
            stack.elapse("1 hour")
            stack.do("reconciler", released_event("reconciler"))
            stack.work()
            assert dict(stack.rows(jobs)) == {"AAPL": state, "*": "SUCCEEDED"}
            gap, market = stack.request("api", f"/v1/triggers?{snapshot.SPAN}")["data"]
            assert (gap["rule"], market["verdict"]) == ("PREVIOUS_CLOSE", "MARKET_MOVE")
            page = stack.request("api", "/day/us8/2018-04-04/AAPL")
            assert ("AAPL fell 20 % since the close" in page) == (state == "SUCCEEDED")

    def hand_over(self, minutes, writer, reader, template):
        stack, backlog = self.stack, Backlog(self.stack, minutes)
        with step(f"Leaving work in every state ({writer.name})"):
            backlog.write()
        assert backlog.states() == FINAL | DUE | STUCK
        for queue in backlog.events:
            assert backlog.event_states(queue) == EVENTS
        if minutes.start == 0:
            stored.keep(self.release, "market", stack.now["postgres"])
        tables, job = snapshot.columns(stack), backlog.jobs["exhausted"]
        before, offered = snapshot.rows(stack, tables) | snapshot.grants(stack), snapshot.routes(stack, job)

        stack.install(reader, template)

        assert before - snapshot.rows(stack, tables) - snapshot.grants(stack) == set(), "lost in the deploy"
        missing = offered - snapshot.routes(stack, job)
        if reader is TODAY:
            assert missing == set(), "no longer offered"
        with step(f"Taking it over ({reader.name})"):
            self.unfinished_work_finishes(backlog, command=writer)
            self.repeated_input_and_messages_change_nothing(backlog, tables)
            self.each_effect_is_there_once(backlog)
            self.each_event_arrived_once(backlog)
            self.retention_leaves_only_jobs_that_need_a_person()

    def unfinished_work_finishes(self, backlog, command):
        stack = self.stack
        stack.do("monitor", released_event("monitor"))
        stack.work()
        assert backlog.states() == FINAL | dict.fromkeys(DUE, "SUCCEEDED") | STUCK

        dead = [backlog.jobs["exhausted"], *(events["dead"] for events in backlog.events.values())]
        stack.tailcar(command, "redrive", *dead, "--stack", "tailcar", "--why", "repaired", "--rate", "100", "--yes")
        stack.elapse("1 hour")
        stack.do("reconciler", released_event("reconciler"))
        stack.work()
        stack.work()  # follow-up jobs
        assert backlog.states() == FINAL | dict.fromkeys(DUE | STUCK, "SUCCEEDED")
        assert set(stack.jobs()) == {"SUCCEEDED", "DEAD"}

    def repeated_input_and_messages_change_nothing(self, backlog, tables):
        """So both versions compute the same job ids, item ids and digests."""
        stack = self.stack
        before = snapshot.rows(stack, tables)
        backlog.repeat()
        for destination in stack.now["queues"]:
            bodies = stack.rows(f"select body from outbox_event where destination = '{destination}'")
            stack.deliver(destination, [body for (body,) in bodies])
        assert snapshot.rows(stack, tables) == before

    def each_effect_is_there_once(self, backlog):
        count = self.stack.count
        # The release has read the feed, and the first one does not find the company in "Apple announces …".
        name = "Apple Inc" if self.release == FIRST else "Apple"
        mentions = count(f"select count(*) from news_revision where title like '{name} %'")
        assert count("select sum(mentions) from mention_bucket") == mentions
        price_jobs = count("select count(*) from job where job_type = 'price' and status = 'SUCCEEDED'")
        assert price_jobs == len(backlog.minutes)
        for table in ("price_trigger", "explanation", "quarantined_message"):
            assert count(f"select count(*) from {table}") == 1, table

    def each_event_arrived_once(self, backlog):
        for queue, url in self.stack.event_queues.items():
            arrived = [content(message) for batch in self.stack.take(url) for message in batch]
            expected = [(name, event, "placed") for name, event in backlog.events[queue].items() if name != "dismissed"]
            assert sorted((each["body"], each["tailcar_event_id"], each["kind"]) for each in arrived) == sorted(expected), queue
            if queue.endswith(".fifo"):
                sequences = [int(each["tailcar_sequence"]) for each in arrived]
                assert min(sequences) > self.last_sequence, "receivers would drop a new event as old"
                self.last_sequence = max(sequences)

    def retention_leaves_only_jobs_that_need_a_person(self):
        stack = self.stack
        stack.elapse("40 days")
        for function in ("janitor", "sweeper"):
            stack.do(function, released_event(function))
        left = stack.rows("select distinct dead_reason, dismissed_at from job")
        assert sorted(left) == [["BAD_PAYLOAD", None], ["EXPIRED", None]]
        assert stack.count("select count(*) from outbox_event") == stack.count("select count(*) from job")
