"""The market's pages, on a day that the real consumers have explained."""

import json
import time

from playwright.sync_api import expect

from tools.stack.paths import PROJECT

from .site import NARROW, WIDE, PageTest

HOSTILE = "$AAPL <script>document.title = 'hacked'</script><img src=x onerror=\"document.title = 'hacked'\"> " + "W" * 90
CAUSE = "Apple cuts its guidance as demand for phones weakens"
NEWS = {CAUSE: "14:55", HOSTILE: "14:20", "Tesla misses profit estimates": "15:40", "Apple Inc opens a store in Seoul": "02:00"}

# Three symbols jump on the 4th, then all fall. The 3rd has one symbol, with tiny prices, no volume and a gap.
BARS = """
    set session_replication_role = replica;
    insert into collection_window (dataset, window_start, session_date, content_digest, bar_count, artifact_key)
    select 'us8', day + n * interval '1 minute', day::date, repeat('a', 64), 8, 'x'
      from unnest('{2018-04-03 13:30Z, 2018-04-04 13:30Z}'::timestamptz[]) as day, generate_series(0, 390) as n
     where day > '2018-04-04' or n < 60 or n between 100 and 150;
    insert into price_bar (dataset, symbol, window_start, open, high, low, close, volume)
    select 'us8', symbol, '2018-04-04 13:30Z'::timestamptz + n * interval '1 minute', close, close, close, close, volume
      from (select symbol, n, 20000 + (n - 195) ^ 2 + abs(noise) * 30 as volume,
                   round(price * (1 + sum(noise) over (partition by symbol order by n) / 2e6)
                         * case when n >= minute then jump else 1 end * case when n >= 300 then 0.97 else 1 end, 2) as close
              from (values ('AAPL', 170, 90, 0.94), ('TSLA', 260, 140, 1.05), ('SNAP', 14, 200, 1.04), ('AMD', 10, 0, 1),
                           ('INTC', 49, 0, 1), ('MSFT', 90, 0, 1), ('AMZN', 1400, 0, 1)) as walk (symbol, price, minute, jump),
                   generate_series(0, 390) as n, mod(hashtext(symbol || n), 1000) as noise) as bar;
    insert into price_bar (dataset, symbol, window_start, open, high, low, close, volume, volume_missing)
    select dataset, 'SHIB/USD', window_start, close, close, close, close, 0, true
      from collection_window, round(0.0000123 + hashtext(window_start::text) % 9 / 1e8, 8) as close
     where session_date = '2018-04-03'"""
NEXT_DAY = """
    set session_replication_role = replica;
    insert into collection_window (dataset, window_start, session_date, content_digest, bar_count)
    values ('us8', '2018-04-05 13:30Z', '2018-04-05', repeat('a', 64), 0)"""
PRICE_JOB = """
    select tailcar_enqueue('[{"job_type": "price", "destination": "price", "identity": {"day": 4}, "payload": {}}]');
    update job set dataset = 'us8', window_start = '2018-04-04 20:00Z', window_generation = 1 where job_type = 'price'"""


class BeforeTheFirstMinute(PageTest):
    def test_market_says_that_it_is_empty(self):
        self.site.open("/")
        expect(self.site.page.get_by_text("Nothing has been collected yet")).to_be_visible()
        self.check("market-empty")


class Market(PageTest):
    @classmethod
    def setUpClass(cls):
        site = cls.site
        tables = "collection_window, trading_session, news_revision, mention_bucket, job, integration_event"
        cls.addClassCleanup(site.sql, f"truncate {tables} cascade")
        site.sql(BARS)
        site.sql(PRICE_JOB)
        assert cls.send("wire/monday", NEWS) == 200
        deadline = time.monotonic() + 120
        while site.sql("select 1 from jobs where finished_at is null"):
            assert time.monotonic() < deadline, "the jobs do not finish"
            site.invoke("relay")

    @classmethod
    def send(cls, session, news):
        items = [
            {"id": at, "url": f"https://example.org/{at}", "title": title, "date_published": f"2018-04-04T{at}:00Z"}
            for title, at in news.items()
        ]
        event = json.loads((PROJECT / "docs/events/api.json").read_text())
        event |= {"rawPath": "/v1/news", "rawQueryString": "dataset=us8"}
        event["body"] = json.dumps({"version": "https://jsonfeed.org/version/1.1", "items": items})
        event["requestContext"]["http"]["method"] = "POST"
        event["requestContext"]["authorizer"] = {"iam": {"userArn": f"arn:aws:sts::1:assumed-role/{session}"}}
        return json.loads(cls.site.invoke("inbox", event))["statusCode"]

    def test_keyboard_leads_from_the_largest_move_to_its_evidence(self):
        page = self.site.page
        page.get_by_role("link", name="Market").press("Enter")
        expect(page.get_by_role("article")).to_contain_text(["Your 8 symbols", CAUSE, "Against the move", "No cause found"])
        self.check("market")

        page.get_by_role("article").get_by_role("link", name="AAPL").press("Enter")
        expect(page.locator(":target").get_by_role("link", name=CAUSE)).to_have_attribute("href", "https://example.org/14:55")
        page.locator(":target").get_by_role("link", name="[1]").first.press("Enter")
        expect(page.locator("li:target")).to_contain_text("The threshold was")
        page.locator("svg a", has_text="Your 8 symbols").first.press("Enter")
        expect(page.locator(":target")).to_contain_text("The market fell")
        dangling = "links => links.map(a => a.getAttribute('href').slice(1)).filter(id => !document.getElementById(id))"
        self.assertEqual(page.locator("a[href^='#']").evaluate_all(dangling), [])
        expect(page.locator(".headlines").get_by_text(HOSTILE)).to_be_visible()
        self.check("market-symbol")

        self.site.open("/")
        page.get_by_role("link", name="Your 8 symbols").click()
        expect(page.locator(":target")).to_contain_text("The market fell")
        self.check("market-whole")

    def test_chart_shows_the_stored_values_under_the_pointer_and_at_the_arrow_keys(self):
        site, page = self.site, self.site.page
        [[close]] = site.sql("select close::text from price_bar where symbol = 'TSLA' and window_start = '2018-04-04 16:45Z'")
        site.open("/day/us8/2018-04-04/TSLA")
        plot = page.locator(".plot")
        page.set_viewport_size(WIDE)
        plot.hover()
        expect(plot.get_by_role("status")).to_contain_text(f"12:45Open{close}")

        page.mouse.move(0, 0)
        page.set_viewport_size(NARROW)
        for key, minute in [("End", "16:00"), ("Home", "09:30"), ("ArrowRight", "09:31"), ("Shift+ArrowRight", "09:41")]:
            plot.press(key)
            expect(plot.get_by_role("status")).to_contain_text(minute)
        self.check("market-values")

    def test_newest_day_shows_a_changed_bar_without_losing_the_minute(self):
        site, page = self.site, self.site.page
        site.open("/day/us8/2018-04-04/INTC")
        plot = page.locator(".plot")
        plot.press("Home")
        site.sql("update price_bar set volume = 77777 where symbol = 'INTC' and window_start = '2018-04-04 13:30Z'")
        expect(plot.get_by_role("status")).to_contain_text("77,777", timeout=60_000)
        page.keyboard.press("ArrowRight")
        expect(plot.get_by_role("status")).to_contain_text("09:31")

    def test_day_stops_refreshing_once_the_next_has_begun(self):
        site, page = self.site, self.site.page
        site.open("/day/us8/2018-04-04")
        expect(page.get_by_label("Auto-refresh")).to_be_checked()
        self.addCleanup(site.sql, "set session_replication_role = replica; delete from collection_window where bar_count = 0")
        site.sql(NEXT_DAY)
        expect(page.get_by_role("link", name="5 Apr →")).to_be_visible(timeout=60_000)
        expect(page.get_by_label("Auto-refresh")).to_have_count(0)

    def test_search_takes_a_part_of_a_name_and_keeps_any_text_as_text(self):
        page = self.site.page
        self.site.open("/")
        for name, text, shown in [("many", "a", "symbols match"), ("none", HOSTILE, "No symbol or"), ("one", "microso", "MSFT")]:
            page.get_by_label("Symbol or company").fill(text)
            page.keyboard.press("Enter")
            expect(page.get_by_role("main")).to_contain_text(shown)
            self.check(f"market-search-{name}")

    def test_day_with_gaps_says_so_on_each_of_its_pages(self):
        for name, path in [("gaps", ""), ("gaps-tiny", "/SHIB%2FUSD"), ("gaps-no-bars", "/AAPL")]:
            self.site.open(f"/day/us8/2018-04-03{path}")
            expect(self.site.page.get_by_text("280 minutes with gaps")).to_be_visible()
            self.check(f"market-{name}")

    def test_headline_is_revised_by_a_later_session_of_its_role_but_not_by_another_role(self):
        edit = {"Apple Inc opens two stores in Seoul": "02:00"}
        self.assertEqual([self.send(session, edit) for session in ("blog/monday", "wire/tuesday")], [422, 200])
