"""A parent and its parts in the console, and a job's steps and result."""

import json

from playwright.sync_api import expect

from .console import HOSTILE, ConsoleTest

CLAIM = "select tailcar_claim_job(destination, job_id, 0, '1 hour', true) from outbox"
IMPORT = (
    """select tailcar_enqueue_parent('import', '{}', 'contacts.csv',
                                     json_agg(json_build_object('job_type', 'row', 'key', 'row:' || n)))
         from generate_series(1, 50) as n""",
    CLAIM,
    "select tailcar_record_death(outbox, 'BAD_ROW', 'no such country') from outbox join job using (job_id) where job_key = 'row:7'",
    "select tailcar_complete(array_agg(job_id), array_agg(claimed_by), null) from (select * from outbox limit 32) as first",
)


class Parts(ConsoleTest):
    def test_held_parent_leads_to_its_dead_part_and_a_redrive(self):
        self.show("/pipeline", *IMPORT)
        self.click("link", "A dead part holds the import job")
        expect(self.page.locator("#reason")).to_contain_text("It is waiting for its parts: 32 of 50 done, 1 dead (BAD_ROW).")
        expect(self.page.get_by_role("progressbar")).to_have_attribute("value", "32")
        self.check("parent")
        with self.page.expect_navigation():
            self.page.locator("#progress dd.bad a").click()
        expect(self.page.locator("tbody tr")).to_have_count(1)
        self.check("parts")
        self.click("button", "Redrive…")
        self.confirm("Redrive 1 job", "the country is known now")
        self.expect_heading("1 job redriven")

    def test_largest_checkpoint_and_result_stay_text_and_fit_the_page(self):
        value = json.dumps([HOSTILE, "W" * 65_000])
        self.site.sql("select tailcar_enqueue_job('export', key => 'report')")
        for output in (f'{{"checkpoint": {value}, "done": 3, "total": 4}}', f'{{"result": {value}}}'):
            self.site.sql(CLAIM)
            self.site.sql(f"select tailcar_complete_with(job_id, claimed_by, 1, $json${output}$json$) from outbox")
        self.show("/pipeline/jobs/report")
        expect(self.page.get_by_role("heading", name="Result")).to_be_visible()
        self.check("result")
