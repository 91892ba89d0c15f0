"""A deployed stack with its pages open in a browser, for all tests of this folder."""

import json
import re
import shutil
import subprocess
import unittest
from contextlib import contextmanager

from playwright.sync_api import sync_playwright

from tools.stack import aws, cargo_build, deploy, pages, process, servers, sql
from tools.stack.paths import HOME
from tools.stack.say import Failed

from . import axe

NARROW = {"width": 360, "height": 740}
WIDE = {"width": 1280, "height": 800}
TABLET_WIDTHS = (780, 900, 1030)
SCREENSHOTS = HOME / "screenshots"


class Site:
    def __init__(self, now, port, page):
        self.now, self.port, self.page = now, port, page
        self.errors = []
        page.on("console", lambda message: self.errors.append(message.text) if message.type == "error" else None)
        page.on("pageerror", lambda error: self.errors.append(str(error)))

    def open(self, address):
        """Opens a path, or a link from an alarm."""
        path = re.sub(r"^http://127.0.0.1:\d+", "", address)
        self.page.goto("about:blank")  # from the same page, a link with a # would load nothing
        self.page.goto(f"http://127.0.0.1:{self.port}{path}")

    def sql(self, statement):
        return sql.with_outbox(self.now["postgres"], statement, servers.DATABASE)

    def invoke(self, function, event=None):
        return aws.invoke_or_fail(self.now, self.now["functions"][function], event or {})

    def run(self, environment, *arguments):
        """Runs the command `tailcar`; returns its exit code and its output, as JSON if it succeeded."""
        command = [cargo_build.program("tailcar"), "--stack=tailcar", *arguments]
        ended = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60, check=False)
        return ended.returncode, json.loads(ended.stdout) if ended.stdout else ended.stderr

    def person(self, name, *policies):
        """The environment of a new IAM user who has only these policies of the stack."""
        iam, outputs = aws.client(self.now, "iam"), aws.outputs(self.now, "tailcar")
        iam.create_user(UserName=name)
        for policy in policies:
            iam.attach_user_policy(UserName=name, PolicyArn=outputs[policy])
        key = iam.create_access_key(UserName=name)["AccessKey"]
        own = {"AWS_ACCESS_KEY_ID": key["AccessKeyId"], "AWS_SECRET_ACCESS_KEY": key["SecretAccessKey"]}
        return {**self.now["aws"], **own}

    def dead_job(self, reason, error):
        """A dead job without effects, which succeeds when it runs again."""
        smoke = {"action": "start_smoke", "run": reason, "destinations": ["news"], "late": None, "late_seconds": 0}
        job_id = json.loads(self.invoke("operator", smoke))["job_ids"][0]
        text = error.replace("'", "''")
        self.sql(f"select tailcar_record_death(outbox, '{reason}', '{text}') from outbox where job_id = '{job_id}'")
        return job_id

    def is_too_wide(self):
        return self.page.evaluate("document.documentElement.scrollWidth > innerWidth")


class PageTest(unittest.TestCase):
    """Also fails if text from outside ran as a script, if the page is too wide, or if the browser logged an error."""

    site: Site
    """Set by the fixture `site`, which deploys once for all tests."""

    def setUp(self):
        self.site.errors.clear()
        self.site.open("/pipeline")

    def tearDown(self):
        self.assertNotEqual(self.site.page.title(), "hacked")
        self.assertFalse(self.site.is_too_wide())
        self.assertEqual(self.site.errors, [])

    def check(self, name):
        """Checks the open page's accessibility and width, light and dark, wide and narrow, and keeps screenshots."""
        page = self.site.page
        for width in TABLET_WIDTHS:
            page.set_viewport_size({"width": width, "height": 800})
            with self.subTest(page=name, width=width):
                self.assertFalse(self.site.is_too_wide())
        for size, scheme in ((WIDE, "light"), (WIDE, "dark"), (NARROW, "dark"), (NARROW, "light")):
            page.set_viewport_size(size)
            page.emulate_media(color_scheme=scheme)
            # Hiding the caret takes a style sheet, which the page's policy refuses.
            page.screenshot(path=SCREENSHOTS / f"{name}-{size['width']}-{scheme}.png", full_page=True, caret="initial")
            with self.subTest(page=name, width=size["width"], scheme=scheme):
                self.assertNotEqual(page.title(), "hacked")
                self.assertFalse(self.site.is_too_wide())
                self.assertEqual(axe.violations(page), [])


def _stop_schedules(now):
    """A reconciler that runs by itself would count throughput and repair jobs in the middle of a scene."""
    scheduler = aws.client(now, "scheduler")
    for schedule in scheduler.list_schedules()["Schedules"]:
        scheduler.delete_schedule(Name=schedule["Name"], GroupName=schedule["GroupName"])


@contextmanager
def opened():
    """Deploys the functions to temporary servers, runs `tailcar open`, and yields a browser that shows the pages."""
    browser = shutil.which("chromium")
    if not browser:
        raise Failed("chromium is missing: apt-get install chromium")
    with servers.temporary() as (now, path):
        now = deploy.deploy(path.parent, now, {"Profile": "manual"}, also=["tailcar"])
        _stop_schedules(now)
        server, address = pages.serve(now, path.parent)
        try:
            with sync_playwright() as playwright:
                page = playwright.chromium.launch(executable_path=browser).new_page(viewport=NARROW)
                page.goto(address)
                page.wait_for_selector("main")  # the login page leads on to it
                yield Site(now, server["port"], page)
        finally:
            process.end(server)
