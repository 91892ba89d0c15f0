"""The Python example of the README, in a worker."""

import runpy

import manual
import psycopg
from subject import until

# What the example leaves to its reader.
PREAMBLE = """
from dataclasses import dataclass

import tailcar

@dataclass
class Welcome:
    user_id: int
"""


def test_example_gives_one_voucher_for_a_committed_sign_up_and_none_for_a_rolled_back_one(outbox, start, tmp_path):
    [(_, example)] = manual.blocks("../README.md")
    (tmp_path / "welcome.py").write_text(PREAMBLE + example)
    sign_up = runpy.run_path(tmp_path / "welcome.py")["sign_up"]
    outbox.db.execute("create table voucher (user_id bigint)")
    with psycopg.connect(outbox.url) as db:
        sign_up(db)
        db.rollback()
        assert outbox.value("select count(*) from tailcar_outbox.job") == 0
        sign_up(db)
        sign_up(db)

    start("tailcar", "worker", "welcome", "--processes=1", cwd=tmp_path)

    until(lambda: outbox.value("select bool_and(finished_at is not null) from tailcar_outbox.jobs"))
    assert outbox.value("select array(select user_id from voucher)") == [17]
