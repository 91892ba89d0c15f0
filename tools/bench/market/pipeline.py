"""The functions of the market on one database, driven minute by minute."""

from contextlib import suppress
from typing import Any

import psutil
from pg8000.native import Connection

from tools.stack import postgres
from tools.stack.paths import HOME, PROJECT
from tools.stack.say import Failed

from ..function import Function
from .provider import OPEN, STARTS, Provider

FUNCTIONS = ("collector", "price-consumer", "explain-consumer", "api")
BATCH = 10


class Pipeline:
    def __init__(self, server: dict[str, Any], database: str, configuration: str) -> None:
        self._server = psutil.Process(server["pid"])
        self._db = Connection("postgres", host="127.0.0.1", port=server["port"], password=server["password"], database=database)
        self._db.run("set search_path = public, tailcar_outbox")
        self._file = HOME / f"bench-market-{server['port']}.toml"
        self._file.write_text(configuration)
        url, settings = postgres.url(server, database), {"TAILCAR_CONFIG": str(self._file)}
        self.functions = {name: Function(PROJECT / "target/release" / name, url, settings) for name in FUNCTIONS}

    def close(self) -> None:
        for function in self.functions.values():
            function.close()
        self._db.close()
        self._file.unlink()

    def load(self, provider: Provider, minutes: range) -> None:
        """Stores the bars of `minutes` directly, which is faster than collecting them."""
        self._db.run("set session_replication_role = replica")
        for minute in minutes:
            window = """insert into collection_window (dataset, window_start, session_date, content_digest, bar_count, artifact_key)
                        values ('us', :start, :day, repeat('0', 64), :bars, 'none')"""
            self._db.run(window, start=STARTS[minute], day=OPEN.date(), bars=len(provider.cents))
            rows = ("\t".join(map(str, ("us", STARTS[minute], symbol, *provider.bar(symbol, minute)))) for symbol in provider.cents)
            copy = "copy price_bar (dataset, window_start, symbol, open, high, low, close, volume) from stdin"
            self._db.run(copy, stream=["\n".join(rows)])
        self._db.run("vacuum analyze price_bar, collection_window")

    def collect(self, minute: int) -> None:
        report = self.functions["collector"].invoke({"dataset": "us", "at": STARTS[minute + 1]})["datasets"][0]
        if report["windows"]["opened"] != [STARTS[minute]] or report["gaps"] or report["errors"]:
            raise Failed(f"the minute was not collected whole: {report}")

    def work(self, *destinations: str) -> None:
        """Delivers the message of each open job, in batches as SQS would."""
        for destination in destinations:
            waiting = """select tailcar_message(1, job_type, job_id, redrive_generation)
                           from outbox where destination = :destination order by sequence"""
            while bodies := [body for (body,) in self._db.run(waiting, destination=destination)]:
                for first in range(0, len(bodies), BATCH):
                    self._deliver(destination, bodies[first : first + BATCH])

    def _deliver(self, destination: str, bodies: list[str]) -> None:
        records = [{"messageId": str(number), "receiptHandle": "r", "body": body} for number, body in enumerate(bodies)]
        if self.functions[f"{destination}-consumer"].invoke({"Records": records})["batchItemFailures"]:
            raise Failed(f"a {destination} job was not finished; see {HOME / 'logs'}")

    def get(self, path: str, query: str = "") -> None:
        context = {"timeEpoch": 1, "http": {"method": "GET", "path": path}}
        request = {"version": "2.0", "rawPath": path, "rawQueryString": query, "headers": {"host": "h"}, "requestContext": context}
        if (response := self.functions["api"].invoke(request))["statusCode"] != 200:
            raise Failed(f"{path} returned {response}")

    def number(self, statement: str) -> float:
        return float(self._db.run(statement)[0][0])

    def bars_read(self) -> float:
        """Ends the connections of the functions, since only then are their counts sure to be reported."""
        self._db.run("""select pg_terminate_backend(pid, 60000) from pg_stat_activity
                         where datname = current_database() and pid <> pg_backend_pid()""")
        return self.number("""select seq_tup_read + (select sum(idx_tup_read) from pg_stat_user_indexes where relid = bars.relid)
                                from pg_stat_user_tables as bars where relname = 'price_bar'""")

    def database_cpu_s(self) -> float:
        """Of all processes of the server, also those that have ended."""
        total = sum(self._server.cpu_times()[:4])
        for child in self._server.children():
            with suppress(psutil.NoSuchProcess):
                total += sum(child.cpu_times()[:2])
        return float(total)

    def cpu_s(self) -> float:
        return self.database_cpu_s() + sum(function.cpu_s() for function in self.functions.values())
