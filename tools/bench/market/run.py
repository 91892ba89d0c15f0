"""Measures quiet minutes late in a session, then a drop of all prices."""

import os
from contextlib import closing
from typing import Any

from tools.stack import migrations, servers, sql
from tools.stack.paths import HOME, PROJECT
from tools.stack.say import CARGO_COUNTS, Failed, run_logged, step

from .pipeline import FUNCTIONS, Pipeline
from .provider import DROP, OPEN, STARTS, Provider

ROUND = 40
"""The minutes in which each symbol has one turn to be checked for revisions."""
MEASURED = range(DROP - 2 - ROUND, DROP - 2)
WARM_UP = range(MEASURED.start - ROUND - 10, MEASURED.start)

Figures = dict[str, str]


def run(sizes: list[int]) -> None:
    with step("Compiling the functions") as compiling:
        build = ["cargo", "build", "--release", *(f"--bin={name}" for name in FUNCTIONS)]
        run_logged(build, HOME / "logs/bench.log", compiling, cwd=PROJECT, env={**os.environ, **CARGO_COUNTS})
    columns = []
    for size in sizes:
        with servers.temporary(["postgres"]) as (now, _), step(f"{size} symbols"):
            columns.append({"symbols": f"{size:,}", "---": "---", **measure(now["postgres"], Provider(size))})
    for row in columns[0]:
        print("|", " | ".join([row, *(column[row] for column in columns)]), "|")


def measure(server: dict[str, Any], provider: Provider) -> Figures:
    migrations.apply(server, servers.DATABASE)
    with closing(Pipeline(server, servers.DATABASE, provider.configuration(""))) as pipeline:
        figures = collector(pipeline, provider)
    bundled = (PROJECT / "tailcar.toml").read_text().partition("[datasets.us8.triggers]")[2].partition("\n[")[0]
    for rules, triggers in {"plain": "", "bundled": f"[datasets.us.triggers]{bundled}"}.items():
        sql.execute(server, f"create database {rules} template {servers.DATABASE}")
        with closing(Pipeline(server, rules, provider.configuration(triggers))) as pipeline:
            figures |= {f"{rules}: {row}": value for row, value in {**quiet(pipeline), **drop(pipeline)}.items()}
        sql.execute(server, f"drop database {rules} with (force)")
    return figures


def collector(pipeline: Pipeline, provider: Provider) -> Figures:
    pipeline.load(provider, range(WARM_UP.start))
    for minute in WARM_UP:
        pipeline.collect(minute)
    function, database_s, seconds = pipeline.functions["collector"], pipeline.database_cpu_s(), []
    provider.responses.clear()
    for minute in MEASURED:
        before = function.cpu_s()
        pipeline.collect(minute)
        seconds.append(function.cpu_s() - before)
    database_s = pipeline.database_cpu_s() - database_s
    fetched, new = sum(provider.responses) / ROUND, len(provider.document(provider.cents, MEASURED[:1]))
    bar_bytes = pipeline.number("select pg_total_relation_size('price_bar') / sum(bar_count) from collection_window")
    return {
        "fetched a minute: KB; times what is new": f"{fetched / 1000:,.0f}; {fetched / new:.1f}",
        "collector: mean, most CPU s; peak MB": f"{sum(seconds) / ROUND:.2f}, {max(seconds):.2f}; {function.peak_mb():.0f}",
        "its database CPU s": f"{database_s / ROUND:.2f}",
        "bytes of a stored bar": f"{bar_bytes:.0f}",
    }


def quiet(pipeline: Pipeline) -> Figures:
    pipeline.collect(DROP - 2)
    pipeline.work("price", "explain")
    pipeline.collect(DROP - 1)
    bars, seconds = pipeline.bars_read(), pipeline.cpu_s()
    pipeline.work("price")
    seconds, bars = pipeline.cpu_s() - seconds, pipeline.bars_read() - bars
    pipeline.work("explain")
    triggers = pipeline.number("select count(*) from price_trigger")
    size = pipeline.number("select pg_total_relation_size('price_trigger') + pg_total_relation_size('explanation')")
    return {
        "the quiet day: triggers; MB with their explanations": f"{triggers:,.0f}; {size / 1e6:.1f}",
        "a quiet price job: bars read; CPU s": f"{bars:,.0f}; {seconds:.2f}",
    }


def drop(pipeline: Pipeline) -> Figures:
    seconds, database_s = pipeline.cpu_s(), pipeline.database_cpu_s()
    for minute in DROP, DROP + 1:  # the bundled rules wait for the next bar to confirm a jump
        pipeline.collect(minute)
        pipeline.work("price", "explain")
    seconds, database_s = pipeline.cpu_s() - seconds, pipeline.database_cpu_s() - database_s
    found = pipeline.number(f"select count(*) from price_trigger where window_start = '{STARTS[DROP]}' and withdrawn_at is null")
    if not 0 < found == pipeline.number(f"select count(*) from explanation where window_start = '{STARTS[DROP]}'"):
        raise Failed("the drop was not found, or not all of it was explained")
    longest = pipeline.number("select max(octet_length(body)) from explanation")
    reading = pipeline.cpu_s()
    pipeline.get("/v1/triggers", f"dataset=us&from={STARTS[DROP]}&to={STARTS[DROP + 1]}")
    pipeline.get(f"/day/us/{OPEN.date()}/S00000")
    reading, response = pipeline.cpu_s() - reading, pipeline.functions["api"].response_bytes_max
    return {
        "the drop, found and explained: triggers; CPU s": f"{found:,.0f}; {seconds:.1f}",
        "of that, the database's": f"{database_s:.1f}",
        "price consumer's peak MB": f"{pipeline.functions['price-consumer'].peak_mb():.0f}",
        "longest explanation, bytes": f"{longest:,.0f}",
        "the drop's list and page: CPU s; largest response, KB": f"{reading:.2f}; {response / 1000:,.0f}",
    }
