"""Tests for Django's own runner. test_django_tasks.py copies them into the manual's project."""

import asyncio
import os
import sys
from contextlib import asynccontextmanager, contextmanager
from dataclasses import make_dataclass
from datetime import datetime, timedelta
from pathlib import Path

import django
import tailcar
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.db import close_old_connections, connection, connections, transaction
from django.test import TestCase, override_settings
from django.utils import timezone, translation
from shop.models import Order
from tailcar.django import Django
from tailcar.django.tasks import Backend, add_tasks, cancel, death, get_schedule, options, schedule, unschedule
from tailcar.django.testing import fire_schedule, published, queued, run_queued

if django.VERSION >= (6, 0):
    from django.tasks import signals, task
else:
    from django_tasks import signals, task

TWINS = (lambda: 1, lambda: 2)


@contextmanager
def hook(job):
    Order.objects.create(email=job.job_type)
    yield


@task
async def mourn(email, *, times):
    await Order.objects.acreate(email=f"{email} {times} {death().reason} {death().job_id[:32]}")


@task
@options(on_failure=mourn)
def doomed(email, *, times):
    raise tailcar.Permanent("REFUSED")


@task(priority=10)
def plain(email, *, then="select"):
    with transaction.atomic(durable=True):
        Order.objects.create(email=email)
    if then == "raise":
        raise ValueError(email)
    connection.cursor().execute(then)
    return object()


@options(atomic=True, max_attempts=2)
@task(takes_context=True)
async def second_try(context):
    await Order.objects.acreate(email=f"attempt {context.attempt} of {context.task_result.id}")
    if context.attempt == 1:
        raise ValueError("once")


@task
@options(every="* * * * * *")
def tick():
    Order.objects.create(email="tick")


@task
def returns_coroutine():
    return Order.objects.acreate(email="awaited")


@task
def yields():
    yield


@task
async def ends(is_cancelled):
    raise asyncio.CancelledError if is_cancelled else SystemExit


@task
def forks():
    os.waitpid(os.fork() or sys.exit(), 0)


@task
def speaks():
    Order.objects.create(email=translation.get_language())
    translation.activate("de")


@task
def closes():
    close_old_connections()
    connections.close_all()
    Order.objects.create(email="after")


pipeline = tailcar.Pipeline(Django())
add_tasks(pipeline)


class Tasks(TestCase):
    def test_task_is_rolled_back_with_its_caller(self):
        with self.assertRaises(KeyError), transaction.atomic():
            plain.enqueue("a")
            raise KeyError

        self.assertEqual(queued(), [])

    def test_stored_schedule_fires_the_task_with_its_arguments_until_it_is_removed(self):
        self.assertEqual(schedule(plain, ["weekly"], {"then": "raise"}, key="acme", cron="0 9 * * MON"), "created")
        self.assertEqual(queued(), [])

        tick = fire_schedule(plain, "acme")

        self.assertEqual(f"{timezone.localtime(tick):%a %H:%M}", "Mon 09:00")
        self.assertEqual([str(each.error) for each in run_queued(pipeline)], ["weekly"])
        self.assertEqual(get_schedule(plain, "acme").payload.args, ["weekly"])
        self.assertEqual((unschedule(plain, "acme"), get_schedule(plain, "acme")), ("removed", None))

    def test_schedule_without_a_zone_gets_that_of_the_settings_or_keeps_its_own(self):
        schedule(plain, ["a"], key="tokyo", cron="0 9 * * *", zone="Asia/Tokyo")
        for key in ("tokyo", "new"):
            schedule(plain, ["a"], key=key, cron="0 8 * * *")

        self.assertEqual([get_schedule(plain, key).zone for key in ("tokyo", "new")], ["Asia/Tokyo", "America/Chicago"])

    def test_schedule_that_could_not_be_kept_is_refused_and_breaks_no_transaction(self):
        for error, scheduled, args, cron in [
            (tailcar.InvalidSchedule, plain, ["a"], "0 25 * * *"),
            (ValueError, plain.using(queue_name="spare"), ["a"], "0 9 * * *"),
            (ValueError, plain.using(run_after=timezone.now()), ["a"], "0 9 * * *"),
            (tailcar.PayloadError, plain, [{1: 2}], "0 9 * * *"),
            (tailcar.PayloadError, plain, [], "0 9 * * *"),
            (TypeError, plain, "a", "0 9 * * *"),
            (TypeError, plain.func, ["a"], "0 9 * * *"),
        ]:
            with self.assertRaises(error):
                schedule(scheduled, args, key="acme", cron=cron)

        self.assertIsNone(get_schedule(plain, "acme"))

    def test_only_a_task_that_is_not_atomic_keeps_its_rows_when_it_fails(self):
        plain.enqueue("kept", then="raise")
        second_try.enqueue()

        self.assertEqual([(each.state, str(each.error)) for each in run_queued(pipeline)], [("dead", "kept"), ("retrying", "once")])
        self.assertEqual(Order.objects.get().email, "kept")

    def test_failed_statement_breaks_neither_the_test_nor_the_next_task(self):
        plain.enqueue("a", then="select 1 / 0")
        plain.using(queue_name="spare").enqueue("b")

        self.assertEqual([each.state for each in run_queued(pipeline)], ["dead", "succeeded"])

    def test_lifespan_surrounds_the_jobs_on_their_loop(self):
        loops, empty = [], make_dataclass("Empty", [])

        @asynccontextmanager
        async def lifespan():
            loops.append(asyncio.get_running_loop())
            yield
            loops.append(asyncio.get_running_loop())

        own, job_type = tailcar.Pipeline(Django(), lifespan=lifespan), tailcar.JobType("awaits", empty)

        @own.transaction(job_type)
        async def write(job, db):
            await Order.objects.acreate(email="awaited")
            loops.append(asyncio.get_running_loop())

        job_type.enqueue(connection, empty())

        self.assertEqual((run_queued(own)[0].error, Order.objects.count(), loops), (None, 1, loops[:1] * 3))

    def test_task_for_later_is_listed_and_does_not_run(self):
        due = timezone.now() + timedelta(hours=1)
        plain.using(run_after=due).enqueue("a")

        self.assertEqual((run_queued(pipeline), queued()[0].enqueued_at), ([], due))

    @override_settings(USE_TZ=False, TIME_ZONE="Asia/Seoul")
    def test_time_without_a_zone_is_local(self):
        plain.using(run_after=datetime(2100, 1, 1, 9)).enqueue("a")

        self.assertEqual(queued()[0].enqueued_at.timestamp(), 4_102_444_800)

    def test_signals_name_the_result_that_the_caller_got(self):
        seen = []

        def note(task_result, **_):
            seen.append((task_result.id, task_result.status, [error.exception_class for error in task_result.errors]))

        for signal in (signals.task_enqueued, signals.task_started, signals.task_finished):
            signal.connect(note)
        result = second_try.enqueue()
        run_queued(pipeline)

        self.assertEqual(seen, [(result.id, "READY", []), (result.id, "RUNNING", []), (result.id, "FAILED", [ValueError])])

    def test_each_attempt_signals_its_end_once_however_it_ends(self):
        def note(task_result, **_):
            with open("finished", "a") as file:
                print(task_result.status, file=file)

        signals.task_finished.connect(note)
        ends.enqueue(is_cancelled=True)
        ends.enqueue(is_cancelled=False)
        forks.enqueue()

        self.assertEqual([each.state for each in run_queued(pipeline)], ["dead", "dead", "succeeded"])
        self.assertEqual(Path("finished").read_text().split(), ["FAILED", "FAILED", "SUCCESSFUL"])

    def test_no_task_succeeds_without_having_run(self):
        returns_coroutine.enqueue()
        yields.enqueue()

        awaited, refused = run_queued(pipeline)

        self.assertEqual((awaited.state, Order.objects.get().email), ("succeeded", "awaited"))
        self.assertIn("contains `yield`", str(refused.error))

    def test_task_leaves_no_language_to_the_next_or_to_the_test(self):
        speaks.enqueue(), speaks.enqueue()

        run_queued(pipeline)

        self.assertEqual([*Order.objects.values_list("email", flat=True), translation.get_language()], 3 * ["en-us"])

    def test_task_that_closes_connections_leaves_the_tests_open(self):
        closes.enqueue()

        self.assertEqual((run_queued(pipeline)[0].error, Order.objects.get().email), (None, "after"))

    @override_settings(TASKS={"twins": {"BACKEND": "tailcar.django.tasks.Backend"}})
    def test_two_functions_with_one_path_are_refused(self):
        for function in TWINS:
            task(function, backend="twins")

        self.assertRaisesMessage(ImproperlyConfigured, "test_cases.<lambda>", add_tasks, tailcar.Pipeline(Django()), "twins")

    def test_bad_arguments_are_refused_and_the_transaction_goes_on(self):
        for bad in (Order(), {2: None}, float("nan"), "\0", "x" * 1_100_000):
            self.assertRaises((TypeError, ValueError), plain.enqueue, bad)
        plain.enqueue((1, {"2": None}), then=2**70)

        self.assertEqual([job.payload for job in queued()], [{"args": [[1, {"2": None}]], "kwargs": {"then": 2**70}}])

    def test_task_that_dies_is_followed_by_its_failure_task_with_the_same_arguments(self):
        dead = doomed.enqueue("buyer", times=2)

        self.assertEqual([outcome.state for outcome in run_queued()], ["dead", "succeeded"])

        self.assertEqual((Order.objects.get().email, death()), (f"buyer 2 REFUSED {dead.id}", None))
        self.assertRaisesMessage(TypeError, "pass the function itself", options, on_failure=hook)

    def test_task_is_cancelled_by_its_whole_id_and_no_other_is(self):
        kept, dropped = plain.enqueue("kept"), plain.enqueue("dropped")

        self.assertEqual([cancel(each) for each in ("", kept.id[:8], "0" * 32, dropped.id)], ["unknown"] * 3 + ["cancelled"])

        run_queued()
        self.assertEqual(([order.email for order in Order.objects.all()], cancel(kept.id)), (["kept"], "finished"))

    def test_hook_that_the_settings_name_surrounds_each_task_and_a_wrong_one_is_refused(self):
        def naming(hook):
            return override_settings(TASKS={"default": settings.TASKS["default"] | {"OPTIONS": {"hook": hook}}})

        plain.enqueue("buyer")
        with naming(f"{__name__}.hook"):
            run_queued()

        self.assertEqual([order.email for order in Order.objects.order_by("pk")], [plain.module_path, "buyer"])
        for wrong in ("shop.missing", hook, f"{__name__}.TWINS"):
            with naming(wrong):
                self.assertRaisesMessage(ImproperlyConfigured, "in TASKS['default']: ", run_queued)

    def test_settings_that_cannot_work_are_refused(self):
        self.assertRaisesMessage(ImproperlyConfigured, "['retries']", Backend, "default", {"OPTIONS": {"retries": 1}})
        self.assertRaisesMessage(ImproperlyConfigured, "Pipeline(Django('default'))", add_tasks, tailcar.Pipeline())


class Events(TestCase):
    def test_events_of_the_test_s_transaction_are_listed_by_queue(self):
        tailcar.publish(connection, "crm", "paid", attributes={"kind": "order"})

        assert [(event.body, event.attributes) for event in published("crm")] == [("paid", {"kind": "order"})]
        assert published("misspelt") == []
