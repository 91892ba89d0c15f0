"""Long lists of problems and of failures are folded, and can be opened."""

from playwright.sync_api import expect

from .console import HOSTILE, ConsoleTest

FIVE_PAUSES = """
    insert into lane (destination, pause_count, paused_until, paused_by)
    select 'mail-' || n, 1, now() + '1 hour', 'ada' from generate_series(1, 5) as n"""
NINE_FAILURES = f"""
    select tailcar_enqueue_job('mail');
    insert into job_failure (job_id, redrive_generation, attempt, error, ran_on)
    select job_id, 0, n, 'no route to the mail server', case n when 1 then $${HOSTILE}$$ else 'web-2 (process 7)' end
      from tailcar_job_detail, generate_series(1, 9) as n"""


class Failures(ConsoleTest):
    def test_advice_of_a_later_problem_is_shown_on_request(self):
        self.show("/pipeline", FIVE_PAUSES)
        problem = self.page.locator("#paused-mail-5")
        expect(problem.get_by_text("Paused by ada")).to_be_hidden()

        problem.get_by_text("Advice").click()

        expect(problem.get_by_text("Paused by ada")).to_be_visible()
        self.check("five-problems")

    def test_equal_failures_are_one_step_that_opens_to_where_each_ran(self):
        self.site.sql(NINE_FAILURES)
        [[job_id]] = self.site.sql("select job_id from job")
        self.show(f"/pipeline/jobs/{job_id}")
        step = self.page.locator(".timeline li.bad")
        expect(step).to_contain_text("Attempts 1 to 9 failed")

        step.get_by_text("8 earlier attempts").click()

        expect(step.get_by_text(HOSTILE)).to_be_visible()
        self.check("nine-failures")
