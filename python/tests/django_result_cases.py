"""Results, steps and parts of tasks, for Django's own runner. test_django_tasks.py copies them into the manual's project."""

import pickle
from datetime import datetime, timedelta, timezone
from importlib import import_module
from unittest.mock import patch

import django
import tailcar
from django.core.exceptions import ImproperlyConfigured
from django.db import connection
from django.test import TestCase
from shop.models import Order
from tailcar.django import Django
from tailcar.django.tasks import (
    add_tasks,
    cancel,
    cancel_parts,
    current_job,
    death,
    enqueue_after,
    list_parts,
    options,
    part,
    reschedule,
    signal,
    status,
)
from tailcar.django.testing import queued, redrive, run, run_queued, run_retries, time_out

FRAMEWORK = "django.tasks" if django.VERSION >= (6, 0) else "django_tasks"
task, signals, exceptions = (
    import_module(FRAMEWORK).task,
    import_module(f"{FRAMEWORK}.signals"),
    import_module(f"{FRAMEWORK}.exceptions"),
)


class Refused(Exception):
    pass


@task
def evaluate(source, **_):
    return eval(source)


@task(takes_context=True)
@options(max_attempts=3)
def flaky(context, failures):
    if context.attempt <= failures:
        raise Refused(f"attempt {context.attempt}")
    return [error.exception_class.__name__ for error in context.task_result.errors]


@task
@options(atomic=True, checkpoint=int)
async def pages(count):
    page = current_job().checkpoint or 0
    if page == count:
        return {"pages": count}
    await Order.objects.acreate(email=str(page))
    return tailcar.Continue(page + 1, progress=(page + 1, count))


@task
def count_orders():
    return [Order.objects.count(), current_job().parts.succeeded, current_job().parts.cancelled]


@task
@options(atomic=True)
def split():
    tailcar.add_parts(connection, current_job().parent_id, [part(pages, [1])])


APPROVAL, ASKED_AT = tailcar.Signal("approval", bool), datetime(2030, 1, 1, tzinfo=timezone.utc)
calls = []


@task
@options(atomic=True)
def withdraw(name):
    calls.append("withdraw")
    Order.objects.create(email=f"{name} {death().reason} {death().checkpoint.year}")


@task
@options(atomic=True, checkpoint=datetime, undo=withdraw)
def request(name):
    calls.append("request")
    if not (job := current_job()).checkpoint:
        Order.objects.create(email=name)
        return tailcar.Continue(ASKED_AT, wait_for=APPROVAL, timeout=timedelta(days=3))
    if job.signal(APPROVAL) is False:
        raise tailcar.Permanent("DECLINED")
    return [job.signal(APPROVAL), job.has_timed_out(APPROVAL)]


class Results(TestCase):
    def test_result_follows_its_task_from_ready_to_successful(self):
        result = evaluate.using(queue_name="spare").enqueue("{'1': (2, 3.5)}", unused=True)
        found = evaluate.get_result(result.id)
        self.assertTrue(evaluate.get_backend().supports_get_result)
        self.assertEqual((found.status, found.attempts, found.started_at, found.task.queue_name), ("READY", 0, None, "spare"))
        self.assertEqual((found.id, found.args, found.kwargs), (result.id, result.args, {"unused": True}))
        self.assertRaisesMessage(ValueError, "has not finished", lambda: found.return_value)

        run_queued()
        result.refresh()

        self.assertEqual(
            (result.status, result.return_value, result.errors, result.attempts), ("SUCCESSFUL", {"1": [2, 3.5]}, [], 1)
        )
        self.assertEqual(result.started_at, result.last_attempted_at)
        self.assertLessEqual(result.started_at, result.finished_at)
        self.assertIs(pickle.loads(pickle.dumps(type(result))), type(result))

    def test_running_task_finds_its_own_result(self):
        self.assertEqual(run(evaluate, ["evaluate.get_result(current_job().id[:32]).status"]).result, "RUNNING")

    async def test_result_is_read_in_async_code(self):
        later = datetime(2100, 1, 1, tzinfo=timezone.utc)
        result = await evaluate.using(run_after=later).aenqueue("1")

        self.assertEqual((await evaluate.aget_result(result.id)).task.run_after, later)

    def test_each_failed_attempt_is_an_error_of_its_class(self):
        recovers, dies = flaky.enqueue(1), flaky.enqueue(3)
        run_queued(), run_retries(), run_retries()
        recovers.refresh(), dies.refresh()

        self.assertEqual((recovers.return_value, recovers.attempts, len(recovers.errors)), (["Refused"], 2, 1))
        self.assertEqual((dies.status, [error.exception_class for error in dies.errors]), ("FAILED", 3 * [Refused]))
        self.assertRegex(dies.errors[2].traceback, r"(?s)attempt 3.*in flaky$")
        self.assertRaisesMessage(ValueError, "Task failed", lambda: dies.return_value)
        self.assertEqual([each.state for each in redrive()], ["retrying"])

    def test_cancelled_task_has_failed(self):
        cancel((result := evaluate.enqueue("1")).id)
        result.refresh()

        [error] = result.errors
        self.assertEqual((result.status, error.exception_class, "CANCELLED" in error.traceback), ("FAILED", tailcar.Error, True))

    def test_value_that_cannot_be_stored_fails_only_its_reading(self):
        for source in ("Order.objects.create()", "'x' * 70_000", "'\\0'", "float('nan')", "{17: 500}", "b'\\xff'"):
            with self.subTest(source):
                result = evaluate.enqueue(source)
                run_queued()
                result.refresh()

                self.assertEqual(result.status, "SUCCESSFUL")
                self.assertRaisesMessage(ValueError, "return value was not stored", getattr, result, "return_value")
                self.assertEqual((status(result.id).state, status(result.id).result), ("succeeded", None))

    def test_only_tasks_have_results(self):
        enqueue = "select job_id from tailcar_outbox.tailcar_enqueue_job(%s, %s::jsonb, destination => 'default')"
        with connection.cursor() as cursor:
            ids = []
            for job in (("mail", '{"args": [], "kwargs": {}}'), (evaluate.module_path, '{"args": [], "kwargs": {}, "token": 1}')):
                cursor.execute(enqueue, job)
                ids.append(cursor.fetchone()[0][:32])
                cursor.execute("select tailcar_outbox.tailcar_task_result(%s)", ids[-1:])
                self.assertEqual(cursor.fetchone(), (None,))

        for unknown in (*ids, "0" * 32, "", "\0", 123):
            self.assertRaises(exceptions.TaskResultDoesNotExist, evaluate.get_result, unknown)
        self.assertRaises(exceptions.TaskResultMismatch, flaky.get_result, evaluate.enqueue("1").id)


class StepsAndParts(TestCase):
    def test_task_in_steps_reports_progress_and_finishes_once(self):
        finished = []

        def note(task_result, **_):
            finished.append(task_result.return_value)

        signals.task_finished.connect(note)
        result = pages.enqueue(3)

        run_queued(steps=2)
        result.refresh()
        self.assertEqual((result.status, status(result.id).progress, finished), ("RUNNING", (2, 3), []))

        run_queued()
        self.assertEqual((status(result.id, wait=timedelta(seconds=1)).result, finished), ({"pages": 3}, [{"pages": 3}]))
        self.assertEqual(Order.objects.count(), 3)

    def test_task_without_a_checkpoint_cannot_continue(self):
        self.assertEqual(run(evaluate, ["tailcar.Continue(1)"]).error.reason, "BAD_CHECKPOINT")

    def test_task_runs_after_its_parts(self):
        result = enqueue_after(count_orders, parts=[part(pages, [2], size=2), part(split)], key="import")
        self.assertEqual((status(result.id).state, status(result.id).progress, len(queued())), ("waiting", (0, 3), 3))
        self.assertEqual(enqueue_after(count_orders, parts=[], key="import", ignore_conflict=True).id, result.id)
        self.assertEqual(status(status(result.id).id).state, "waiting")

        run_queued()
        result.refresh()

        self.assertEqual(result.return_value, [3, 3, 0])

    def test_parts_can_be_cancelled(self):
        result = enqueue_after(count_orders, parts=[part(pages, [2])])

        self.assertEqual((cancel_parts(result.id), run_queued()[0].result), (1, [0, 0, 1]))

    def test_other_parts_conflict_with_the_key_and_the_first_are_listed(self):
        first = enqueue_after(count_orders, parts=[part(pages, [1], key="a"), part(evaluate, ["1 / 0"], size=0)], key="import")
        with self.assertRaisesMessage(tailcar.Conflict, "other parts"):
            enqueue_after(count_orders, parts=[part(pages, [2])], key="import")
        run_queued()

        done, dead = sorted(list_parts(first.id), key=lambda each: each.key is None)
        self.assertEqual((done.key, done.result, dead.state, "ZeroDivisionError" in dead.error), ("a", {"pages": 1}, "dead", True))
        self.assertEqual((len(list_parts(first.id, page_size=1)), list_parts("other")), (1, []))

    def test_nested_parent_counts_dead_parts_like_its_own_parent(self):
        inner = part(count_orders, parts=[part(evaluate, ["1 / 0"])])

        self.assertEqual(run(count_orders, parts=[inner], dead_parts="count").state, "succeeded")

    def test_part_with_wrong_arguments_is_refused(self):
        self.assertRaises(tailcar.PayloadError, part, pages, [])

    def test_kit_gives_a_task_its_group_and_tick(self):
        outcome = run(
            evaluate,
            ["[current_job().group, current_job().tick.year]"],
            group="acme",
            tick=datetime.now(timezone.utc).replace(year=2024, day=1),
        )

        self.assertEqual(outcome.result, ["acme", 2024])

    def test_cancelled_key_can_be_kept_or_restored_as_its_conflict_advises(self):
        first = enqueue_after(count_orders, parts=[], key="import")
        cancel(first.id)
        with self.assertRaisesRegex(tailcar.Conflict, "reschedule .* ignore_conflict"):
            enqueue_after(count_orders, parts=[], key="import")

        self.assertEqual(enqueue_after(count_orders, parts=[], key="import", ignore_conflict=True).id, first.id)
        self.assertEqual([reschedule(each, datetime(2000, 1, 1)) for each in (first.id, "other")], ["rescheduled", "unknown"])
        self.assertEqual([outcome.state for outcome in run_queued()], ["succeeded"])


class SignalsAndUndo(TestCase):
    def test_task_waits_for_its_signal_or_its_timeout(self):
        answered, ignored = request.enqueue("a"), run(request, ["b"], key="b")
        self.assertEqual([ignored.state, *(each.state for each in run_queued())], ["waiting", "waiting"])

        self.assertEqual(
            [signal(each, APPROVAL, True) for each in (answered.id, answered.id, "other")], ["sent", "known", "unknown"]
        )
        with self.assertRaisesRegex(TypeError, "pass its attribute `id`"):
            time_out(answered)
        with self.assertRaisesRegex(tailcar.Error, "not a key"):
            time_out("b")
        time_out(ignored.id[:32])

        self.assertCountEqual([each.result for each in run_queued()], [[True, False], [None, True]])
        self.assertEqual(signal(ignored.id, APPROVAL, True), "too_late")

    def test_undo_task_reads_the_checkpoint_and_writes_once_despite_crashes(self):
        calls.clear()
        signal(request.enqueue("a").id, APPROVAL, False)

        self.assertEqual([each.state for each in run_queued(crashes=True)], ["dead", "succeeded"])

        self.assertEqual((redrive(), calls), ([], 3 * ["request"] + 2 * ["withdraw"]))
        self.assertCountEqual(Order.objects.values_list("email", flat=True), ["a", "a DECLINED 2030"])

    def test_cancelled_task_is_undone_and_cannot_be_restored(self):
        cancel((outcome := run(request, ["a"])).id)
        run_queued()

        self.assertEqual((Order.objects.latest("id").email, reschedule(outcome.id, ASKED_AT)), ("a CANCELLED 2030", "too_late"))

    def test_undo_task_that_can_take_none_of_the_calls_is_refused(self):
        with patch.dict(request.func._tailcar_options, undo=evaluate.module_path):
            add_tasks(tailcar.Pipeline(Django()))
        with patch.dict(request.func._tailcar_options, undo=flaky.module_path):
            add_tasks(tailcar.Pipeline(Django()))
        with (
            patch.dict(request.func._tailcar_options, undo=split.module_path),
            self.assertRaisesRegex(ImproperlyConfigured, "split gets the arguments of .*request"),
        ):
            add_tasks(tailcar.Pipeline(Django()))
