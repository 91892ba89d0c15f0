"""docs/reference.md agrees with the code. Its parameters are generated: see template/test_pages.py."""

import math
import re
import unittest

from tools.stack.paths import PROJECT

BASE, MARKET, CLI = "shared/tailcar/src", "shared/intraday/src", "cli/src"
WORD = "[A-Z][A-Z0-9_]+"

DEFINED_BY_OTHERS = {
    *("AWS_ENDPOINT_URL", "AWS_LAMBDA_FUNCTION_NAME", "AWS_LAMBDA_RUNTIME_API", "AWS_PROFILE"),
    *("PGHOSTADDR", "PGSSLMODE", "APPDATA", "HOSTNAME"),
}
"""AWS, libpq and the operating system define these."""

SCHEDULES = "schema/outbox/functions/schedules"
LIMITS = {
    "a batch's run time, by default": ("template.yaml", r"# >>> times\s+ConsumerTimeout: "),
    "a payload": (f"{BASE}/job", "PAYLOAD_BYTES_MAX"),
    "a payload as PostgreSQL writes it": ("schema/outbox/functions/common", r"octet_length\(written\) <= "),
    "a result or a checkpoint": (f"{BASE}/job", "OUTPUT_BYTES_MAX"),
    "parents nested in each other": ("schema/outbox/functions/parts", "depth_max constant integer := "),
    "the searchable part of a key": ("schema/outbox/functions/enqueue/tailcar_write_job_as_owner.sql", r"left\(key, "),
    "a group's name": (f"{BASE}/job/limit.rs", "NAME_MAX"),
    "the period of a rate, or the times of `latest`": (f"{BASE}/job/limit.rs", r"TIME_MAX: Duration = Duration::from_hours\("),
    "a stored schedule's key": (SCHEDULES, r"char_length\(key\) between 1 and "),
    "its payload": (SCHEDULES, r"tailcar_payload_text\(payload\)\) <= "),
    "its cron expression": (SCHEDULES, r"char_length\(cron\) > "),
    "a stored error": (f"{BASE}/job", "ERROR_TEXT_MAX"),
    "an integration event": ("schema/outbox/functions/api/tailcar_publish.sql", "when bytes > "),
    "its attributes": ("schema", "when count > "),
    "its ordering key": ("schema", r"octet_length\(ordering_key\) not between 1 and "),
    "its id": ("schema", r"octet_length\(id\) not between 1 and "),
    "destinations in a stack": (CLI, "DESTINATIONS_MAX"),
    "a destination's name": (CLI, "DESTINATION_MAX"),
    "jobs in one operator action": (f"{BASE}/repair/operator", "JOBS_MAX"),
    "an operator's pause": (f"{BASE}/repair/operator", r"PAUSE_MAX: Duration = Duration::from_hours\("),
    "messages of a paused queue that a resume sends again": (f"{BASE}/repair/operator", "WOKEN_MAX"),
    "a count in the console or a gauge": (f"{BASE}/monitor", "COUNT_MAX"),
    "jobs examined for a list": (f"{BASE}/api", "SCAN_MAX"),
    "finished jobs searched for a text": (f"{BASE}/api", "SEARCHED_MAX"),
    "jobs in a list": (f"{BASE}/api", "LIMIT_MAX"),
    "a market query's span": (f"{MARKET}/pages", "DAYS_MAX"),
    "a market query's `limit`": (f"{MARKET}/pages", "LIMIT_MAX"),
    "a market response": (f"{MARKET}/pages/answer.rs", "BYTES_MAX"),
    "the configuration file": (f"{MARKET}/input/location.rs", "FILE_BYTES_MAX"),
    "a list of companies": (f"{MARKET}/input/listing.rs", "BYTES_MAX"),
    "a source's `max_bytes`": (f"{MARKET}/config/source.rs", "BYTES_MAX"),
    "pages of a provider's response": (f"{MARKET}/input/sources", "PAGES_MAX"),
    "fields in a line of CSV": (f"{MARKET}/input/records", "FIELDS_MAX"),
    "files read from a source": (f"{MARKET}/input/sources", "DOCUMENTS_MAX"),
    "items in a feed": (f"{MARKET}/input/feeds", "ITEMS_MAX"),
    "new texts per transaction": (f"{MARKET}/collect/news", "NEW_MAX"),
    "daily revisions or copies of a news item": (f"{MARKET}/collect/news", "REVISIONS_A_DAY_MAX"),
    "scheduled corrections of a bar": (f"{MARKET}/collect", "CORRECTIONS_MAX"),
}
"""For each row, where its number is defined: the name of a constant, or a pattern for the text before it."""


def code(*places):
    """The text of these files and folders in the order of their names, without comment lines and unit tests."""
    files = [file for place in places for file in (PROJECT / place, *sorted((PROJECT / place).rglob("*")))]
    texts = [file.read_text() for file in files if file.is_file() and "tests" not in (file.stem, file.parent.name)]
    return re.sub(r"(?ms)^ *//[^\n]*|^#\[cfg\(test\)\]\nmod \w+ {.*?^}", "", "".join(texts))


def rows(heading):
    section = (PROJECT / "docs/reference.md").read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return dict(re.findall(r"(?m)^\| (.*?) \| (.*) \|$", section)[1:])


def documented(heading):
    return set(re.findall(f"`({WORD})`", " ".join(rows(heading))))


def strings(text, after=""):
    return set(re.findall(rf'(?:{after})\s*"({WORD})"', text))


class ReferencePage(unittest.TestCase):
    def test_environment_variables_are_those_that_are_read(self):
        read = strings(code(BASE, MARKET, CLI, "functions/src"), after=r"(?:\benv\s*\.\w+|environment|env::var(?:_os)?)\(")
        read |= strings(code(BASE, CLI), after="const VARIABLE: &str =")
        read |= strings(code(*(PROJECT / BASE).rglob("settings.rs")))
        read |= set(re.findall(f'"((?:DATABASE|LEASE|STACK|TAILCAR)_{WORD})"', code(*PROJECT.glob("python/src/tailcar/**/*.py"))))
        self.assertEqual(documented("Environment variables"), read - DEFINED_BY_OTHERS)

    def test_dead_reasons_are_those_that_are_written(self):
        written = strings(code(BASE, MARKET), after=r"permanent\(")
        written |= strings(code(f"{BASE}/handler/failure.rs", f"{BASE}/attempt/output.rs"))
        written |= strings(code(f"{BASE}/job/state.rs").split("impl DeadReason")[1])
        written |= strings(code(f"{BASE}/relay/classify.rs", f"{BASE}/job/bad_write.rs"), after="&str =")
        in_sql = r"dead_reason = |coalesce\(cause\[1\], |tailcar_record_death\(\w+, "
        written |= set(re.findall(rf"(?:{in_sql})'({WORD})'", code(BASE, "schema")))
        written |= strings(code(f"{BASE}/attempt/report.rs"), after="&str =")
        python = code(*PROJECT.glob("python/src/tailcar/**/*.py"))
        written |= set(re.findall(f'(?:Permanent\\(|TASK_FAILED = .*)"({WORD})"', python))
        self.assertEqual(documented("Dead reasons"), written)

    def test_quarantine_reasons_are_those_that_are_written(self):
        folder = f"{BASE}/repair/dead_letter"
        mismatches = code(f"{folder}/decide.rs").split("Mismatch {")[1].split("}")[0]
        self.assertEqual(documented("Quarantine reasons"), strings(mismatches + code(f"{folder}/judge.rs")))

    def test_limits_have_the_values_of_the_code(self):
        self.assertEqual(set(rows("Limits")), set(LIMITS))
        for name, text in rows("Limits").items():
            with self.subTest(name):
                place, before = LIMITS[name]
                before = rf"const {before}: \w+ = " if before.isupper() else before
                product = re.findall(rf"{before}([\d_ *]+)", code(place))[-1]
                number, unit = re.match(r"(\d+) ?(KiB|MiB)?", text.replace(",", "")).groups()
                stated = int(number) * {None: 1, "KiB": 2**10, "MiB": 2**20}[unit]
                self.assertEqual(stated, math.prod(map(int, product.split("*"))))
