"""What a person sees and does, on a narrow screen."""

from playwright.sync_api import expect

from .site import PageTest

HOSTILE = "<script>document.title = 'hacked'</script><img src=x onerror=\"document.title = 'hacked'\">"


class Pages(PageTest):
    def test_reader_may_look_but_not_act_and_who_acts_is_recorded_by_the_name_that_iam_verified(self):
        site = self.site
        job_id = site.dead_job("FORGOTTEN", "nobody needs it")
        reader, ada = site.person("reader", "ReadPolicyArn"), site.person("ada", "ReadPolicyArn", "OperatePolicyArn")
        dismissal = ["dismiss", job_id, "--why", "too old", "--yes"]

        self.assertEqual(site.run(site.person("stranger"), "status")[0], 2)
        self.assertIn("FORGOTTEN", str(site.run(reader, "dead")))
        code, refusal = site.run(reader, *dismissal)
        self.assertEqual((code, "403" in refusal), (2, True), refusal)
        self.assertEqual(site.run(ada, *dismissal)[0], 0)
        self.assertEqual(site.run(ada, *dismissal)[0], 1)

        dismissed = [action for action in site.run(reader, "audit")[1] if not action["dry_run"] and action["why"] == "too old"]
        self.assertEqual([action["who"].rpartition(":")[2] for action in dismissed], ["user/ada"])
