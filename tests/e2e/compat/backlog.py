"""Has the market's deployed functions leave jobs and events in every state, for a later release to take over."""

import json

from pg8000.native import literal

from tools.stack.rehearsal import session

from .market import EVENT_QUEUES, MarketStack
from .stack import released_event

SMALL_QUEUE_BYTES = 1024
LEFT = {
    **dict.fromkeys(["unsent", "in flight", "lost", "redriven"], "PENDING"),
    **dict.fromkeys(["bad payload", "dismissed"], "BAD_PAYLOAD"),
    **{name: name.upper() for name in ("succeeded", "stale", "expired", "claimed", "retry")},
    "exhausted": "ATTEMPTS_EXHAUSTED",
}
"""The status or dead reason with which each job is left."""
LEFT_EVENTS = {"sent": "PUBLISHED", "unsent": "NEW", "redriven": "NEW", "dead": "DEAD", "dismissed": "DEAD"}


class Backlog:
    def __init__(self, stack: MarketStack, minutes: range) -> None:
        self.stack, self.minutes = stack, minutes
        self.jobs: dict[str, str] = {}
        """The ids of jobs, by what happened to them."""
        self.events: dict[str, dict[str, str]] = {queue: {} for queue in EVENT_QUEUES}
        """The same for each queue's integration events."""

    def write(self) -> None:
        self._finished_jobs()
        self._finished_events()
        self._failed_jobs()
        self._claimed_job()
        self._waiting_work()

    def states(self) -> dict[str, str]:
        found = dict(self.stack.rows("select job_id, coalesce(dead_reason, status) from jobs"))
        return {name: found[job] for name, job in self.jobs.items()}

    def event_states(self, queue: str) -> dict[str, str]:
        found = dict(self.stack.rows("select event_id, status from integration_event"))
        return {name: found[event] for name, event in self.events[queue].items()}

    def repeat(self) -> None:
        """Hands in the same input again, in each way that there is."""
        self._collect(self.minutes)
        self._send_news("succeeded")
        self._enqueue("bad payload", outcome="KNOWN")
        self._publish("sent")

    def _finished_jobs(self) -> None:
        session.put_bars(self.stack.now, self.minutes.start + 1, is_final=False)
        self._collect(self.minutes[:1])
        self.jobs["stale"] = self._newest_job("price")
        session.put_bars(self.stack.now, self.minutes.stop)
        self._collect(self.minutes[:-2])
        self._add_news("succeeded")
        self._enqueue("bad payload")
        self._enqueue("dismissed")
        self._enqueue("expired", max_age_seconds=60, max_attempts=3, ordering_key="key")
        self.stack.elapse("2 minutes")
        self.stack.work()
        self._use_up_waits_for_a_release()
        self._act("dismiss", self.jobs["dismissed"])
        self.stack.do("dead-letter", released_event("dead-letter"))  # of an unknown job, so it is quarantined

    def _use_up_waits_for_a_release(self) -> None:
        """A job with an unreadable payload dies only after those."""
        self.stack.rows("update outbox set unrunnable_count = 85 where last_ending = 'bad_payload'")
        self.stack.elapse("1 minute")
        self.stack.work()

    def _finished_events(self) -> None:
        self._limit_event_queues(SMALL_QUEUE_BYTES)
        self._publish("sent")
        for name in ("redriven", "dismissed", "dead"):  # a redrive takes along the earlier dead events of its key
            self._publish(name, padding=SMALL_QUEUE_BYTES)
        self.stack.do("relay")
        self._limit_event_queues(4 * SMALL_QUEUE_BYTES)
        self._act("dismiss", *(events["dismissed"] for events in self.events.values()))

    def _failed_jobs(self) -> None:
        self._add_news("retry")
        for name in ("exhausted", "redriven"):
            self._add_news(name)
            self.stack.rows(f"update outbox set max_attempts = 1 where job_id = '{self.jobs[name]}'")
        self.stack.rows("alter table news_item add constraint outage check (false) not valid")
        self.stack.work()
        self.stack.rows("alter table news_item drop constraint outage")

    def _claimed_job(self) -> None:
        self._add_news("claimed")
        self.stack.kill_in_handler("news", "news_item", lambda: self.states()["claimed"] == "CLAIMED")

    def _waiting_work(self) -> None:
        self._add_news("lost")
        self.stack.do("relay")
        list(self.stack.take(self.stack.now["queues"]["news"]))
        self._add_news("in flight")
        self._collect(self.minutes[-2:-1])
        self.stack.do("relay")
        self._add_news("unsent")
        self._collect(self.minutes[-1:])
        self._publish("unsent")
        self._act("redrive", self.jobs["redriven"], *(events["redriven"] for events in self.events.values()))

    def _collect(self, minutes: range) -> None:
        self.stack.do("collector", session.replay(minutes[0], minutes[-1]))

    def _add_news(self, name: str) -> None:
        self._send_news(name)
        self.jobs[name] = self._newest_job("news")

    def _send_news(self, name: str) -> None:
        self.stack.request("inbox", "/v1/news?dataset=us8", session.feed_with(self._key(name)), "application/feed+json")

    def _newest_job(self, job_type: str) -> str:
        return str(self.stack.rows(f"select job_id from jobs where job_type = '{job_type}' order by created_at desc")[0][0])

    def _enqueue(self, name: str, outcome: str = "CREATED", **options: object) -> None:
        identity = {"name": self._key(name), "amount": -7}
        jobs = [{"job_type": "news", "destination": "news", "identity": identity, "payload": {}, **options}]
        [[self.jobs[name]]] = self.stack.rows(f"""
            set role service;
            select job_id from tailcar_enqueue(jobs => {literal(json.dumps(jobs))}, report_conflicts => true)
             where outcome = '{outcome}'
               and job_id = tailcar_job_id(job_type => 'news', identity => {literal(json.dumps(identity))})""")

    def _publish(self, name: str, padding: int = 0) -> None:
        for queue, events in self.events.items():
            [[events[name]]] = self.stack.rows(f"""
                set role service;
                select tailcar_publish('{queue}', '{name}{" " * padding}', attributes => '{{"kind": "placed"}}',
                                       ordering_key => {literal("key" if queue.endswith(".fifo") else None)},
                                       id => {literal(self._key(name))})""")

    def _act(self, action: str, *job_ids: str) -> None:
        preview = self.stack.request("operator", "/v1/pipeline/actions", json.dumps({"action": action, "job_ids": job_ids}))
        form = f"action={action}&preview={preview['action_id']}&why=test"
        self.stack.request("operator", "/pipeline/actions", form, "application/x-www-form-urlencoded")

    def _limit_event_queues(self, size: int) -> None:
        for url in self.stack.event_queues.values():
            self.stack.sqs.set_queue_attributes(QueueUrl=url, Attributes={"MaximumMessageSize": str(size)})
        self.stack.restart("relay")  # it remembers a queue's limit

    def _key(self, name: str) -> str:
        return f"{name} № {self.minutes[0]}"
