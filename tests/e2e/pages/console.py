"""What the tests of the console's pages share."""

from playwright.sync_api import expect

from . import scenes
from .site import PageTest

HOSTILE = "\"><script>document.title = 'hacked'</script><img src=x onerror=\"document.title = 'hacked'\">&amp;%_" + "W" * 80


class ConsoleTest(PageTest):
    def setUp(self):
        self.site.sql(scenes.EMPTY)
        self.addCleanup(self.site.sql, scenes.EMPTY)
        super().setUp()
        self.page = self.site.page

    def show(self, path, *statements):
        for statement in statements:
            self.site.sql(statement)
        self.site.open(path)

    def click(self, role, name):
        with self.page.expect_navigation():
            self.page.get_by_role(role, name=name).first.click()

    def confirm(self, button, reason):
        self.page.get_by_label("Reason").fill(reason)
        self.click("button", button)

    def expect_heading(self, text):
        expect(self.page.locator("h1")).to_have_text(text)
