"""An edit of a function in `schema/` raises the revision, and a mistake in its file is named."""

import json
import shutil

import pytest

from tools.stack import manifest, migrations, prepare, servers, sql
from tools.stack.paths import OUTBOX_SCHEMA, TEMPLATE
from tools.stack.say import Failed

GREET = "create or replace function tailcar_greet() returns text language plpgsql as $$ begin return 'hello'; end $$;\n"


@pytest.fixture(scope="module")
def server():
    with servers.temporary(["postgres"]) as (started, _):
        yield started["postgres"]


@pytest.fixture(autouse=True)
def functions(tmp_path, monkeypatch):
    copy = shutil.copytree(OUTBOX_SCHEMA, tmp_path / "outbox")
    for module in migrations, manifest:
        monkeypatch.setattr(module, "OUTBOX_SCHEMA", copy)
    monkeypatch.setattr(manifest, "TEMPLATE", tmp_path / "template.yaml")
    shutil.copy(TEMPLATE, tmp_path)
    return copy / "functions/common"


def prepared(server):
    with prepare._migrated(server) as database:
        manifest.write(server, database)
    return json.loads((manifest.OUTBOX_SCHEMA / "manifest.json").read_text())


def test_new_functions_are_installed_whatever_the_order_of_their_files(server, functions):
    (functions / "tailcar_greet.sql").write_text(GREET)
    (functions / "tailcar_call.sql").write_text("create or replace function tailcar_call() returns text return tailcar_greet()")

    assert "tailcar_call() returns text" in prepared(server)["signatures"]
    with prepare._migrated(server) as database:
        assert sql.execute(server, "select tailcar_outbox.tailcar_call()", database) == [["hello"]]


def test_check_fails_after_an_edit_until_the_revision_has_risen_once(server, functions):
    (functions / "tailcar_greet.sql").write_text(GREET)
    before, template = prepared(server), manifest.TEMPLATE.read_text()
    (functions / "tailcar_greet.sql").write_text(GREET.replace("hello", "goodbye"))
    with prepare._migrated(server) as database, pytest.raises(Failed, match="run `make prepare`"):
        manifest.check(server, database)

    after = prepared(server)

    assert (after["number"], after["triggers_digest"]) == (before["number"] + 1, before["triggers_digest"])
    assert prepared(server) == after
    assert manifest.TEMPLATE.read_text() != template


@pytest.mark.parametrize(
    ("text", "error"),
    [
        (GREET.replace("return '", "retrun '"), r"refused .*greet\.sql: syntax error"),
        (GREET.replace("greet", "other"), "must define only the function of its name"),
        (GREET.replace(" or replace", ""), "must be a `CREATE OR REPLACE FUNCTION`"),
        (GREET.partition("language")[0] + "return tailcar_absent()", r"greet\.sql: function tailcar_absent\(\) does not exist"),
    ],
)
def test_mistake_is_named(server, functions, text, error):
    (functions / "tailcar_greet.sql").write_text(text)

    with pytest.raises(Failed, match=error):
        prepared(server)
