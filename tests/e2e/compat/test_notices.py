"""A model's choices and the notices of the market: each version goes on where the other has stopped."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from e2e.support.release import WITH_NOTICES
from tools.stack import converse
from tools.stack.rehearsal import session

from . import snapshot
from .market import MarketStack
from .stack import released_event
from .workspace import TODAY

pytestmark = pytest.mark.releases(*WITH_NOTICES)

HEADLINES = {"AAPL": "Apple Inc paints its roof", "INTC": "Intel Corp plants a tree"}
"""The rules take neither for a cause."""

SETTINGS = """
[model]
id = "stand-in"
chooses_causes = true
reads_news = false

[notifications]
webhook = "secret:tailcar/webhook"
"""


class ModelAndWebhook(BaseHTTPRequestHandler):
    def do_POST(self):
        request, status, response = json.loads(self.rfile.read(int(self.headers["Content-Length"]))), 200, {}
        if self.path != "/webhook":
            # A release sends one line of JSON. Today the move has the first line, and each headline a further one.
            first, *lines = request["messages"][-1]["content"].splitlines()
            prompt = json.loads(first)
            self.server.asked.append(prompt.get("move", prompt)["of"]["symbol"])
            listed = [line.split(" ", 2)[2] for line in lines if line.startswith("1 ")]
            title = listed[0] if lines else prompt["headlines"][0]["title"]
            # Each version gets only the fields that its schema asks for.
            fields = request["response_format"]["json_schema"]["schema"]["required"]
            choice = {"first_words": title, "cause": 1}
            response = {"choices": [{"message": {"content": json.dumps({field: choice[field] for field in fields})}}]}
        elif self.server.takes_notices:
            self.server.notices.append(request["text"])
        else:
            status = 503
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(response).encode())


@pytest.fixture(autouse=True)  # before the emulator, which reads the model's address when it starts
def outside(monkeypatch):
    with ThreadingHTTPServer(("127.0.0.1", 0), ModelAndWebhook) as server:
        server.url, server.asked, server.notices, server.takes_notices = f"http://127.0.0.1:{server.server_port}", [], [], False
        monkeypatch.setenv(converse.SERVER, server.url)
        threading.Thread(target=server.serve_forever).start()
        yield server
        server.shutdown()


class Market(MarketStack):
    def upload(self, key, text):
        self.client("s3").put_object(Bucket=session.BUCKET, Key=key, Body=text.encode())

    def collect(self, rising):
        bars = ["timestamp,symbol,open,high,low,close,volume\n"]
        for minute in range(6):
            for symbol in ("AAPL", "AMD", "AMZN", "INTC", "MSFT", "NVDA", "SNAP", "TSLA"):
                price = 110 if symbol in rising and minute >= 3 else 100
                bars.append(f"{session._at(minute)},{symbol},{price},{price},{price},{price},1\n")
        self.upload("aapl.csv", "".join(bars))
        self.do("collector", session.replay(0, 5))

    def work_until(self, query):
        def holds_after_a_round():
            # Only a move that was found in time is told, and the model is asked once no news has been read for a while.
            self.rows("update price_trigger set created_at = window_start; update news_item set extracted_at = '2018-04-05'")
            self.elapse("1 hour")
            self.do("reconciler", released_event("reconciler"))
            self.work()
            return self.rows(query)

        self.until(query, holds_after_a_round)

    def finish(self):
        self.work_until("select from job having every(finished_at is not null)")


@pytest.mark.parametrize("step", ["upgrade", "rollback"])
def test_stored_choice_stands_and_waiting_choices_and_notices_happen_once(old, servers, outside, step):
    first, second = (old, TODAY) if step == "upgrade" else (TODAY, old)
    market = Market(servers.now, servers.folder, old)
    market.client("secretsmanager").create_secret(Name="tailcar/webhook", SecretString=f"{outside.url}/webhook")
    market.upload("tailcar.toml", session._config(old.root).partition("\n[model]")[0] + SETTINGS)
    market.upload("news.json", session._feed([session._item(symbol, title, 1) for symbol, title in HEADLINES.items()]))
    market.install(first, first)
    market.collect(rising=["AAPL"])
    market.work_until("select from price_trigger where notified = 'CAUSE'")
    market.collect(rising=["AAPL", "INTC"])
    market.work_until("select from job where job_type = 'choose' and payload ->> 'symbol' = 'INTC'")
    assert (outside.asked, outside.notices) == (["AAPL"], [])
    tables = snapshot.columns(market)
    stored = snapshot.rows(market, tables)

    market.install(second, second)

    assert stored - snapshot.rows(market, tables) == set(), "lost in the deploy"
    outside.takes_notices = True
    market.finish()
    assert outside.asked == ["AAPL", "INTC"]
    for symbol, headline in HEADLINES.items():
        move, cause = (notice for notice in outside.notices if notice.startswith(symbol))
        assert (f"{symbol} rose" in move, headline in cause) == (True, True)
        assert "stand-in" in market.request("api", f"/day/us8/2018-04-04/{symbol}")

    outside.notices.clear()
    market.collect(rising=["INTC"])
    market.finish()
    [withdrawal] = outside.notices
    assert (withdrawal[:4], "is withdrawn" in withdrawal) == ("AAPL", True)
    assert market.rows("select last_error from job where dead_reason <> 'STALE'") == []
