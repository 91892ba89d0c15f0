"""What a worker shows to others: its console, and no secret in its log."""

import re
from base64 import b64encode
from http.client import HTTPConnection

import pooler
import pytest
from subject import until
from worker_site import PRELOAD, Site

KEY = "0123456789abcdef" * 2
LOGIN = {"authorization": f"Basic {b64encode(f'ada:{KEY}'.encode()).decode()}"}
FORM = {"sec-fetch-site": "same-origin"}


@pytest.fixture
def site(outbox, start, tmp_path):
    return Site(outbox, start, tmp_path, PRELOAD)


def request(site, method, path, headers):
    connection = HTTPConnection(re.search(r"(?m)^http://([^/]+)/pipeline$", site.log())[1])
    connection.request(method, path, "action=pause&length=1&destination=work&why=test" if method == "POST" else None, headers)
    status = connection.getresponse().status
    connection.close()
    return status


@pytest.mark.parametrize(("flags", "status", "marks"), [([], 303, 1), (["--read-only"], 403, 0)])
def test_console_takes_an_address_and_a_fixed_key_which_health_does_not_need(site, flags, status, marks):
    site.start("--console=127.0.0.2:0", "--listen=127.0.0.1:0", *flags, TAILCAR_CONSOLE_KEY=KEY)
    site.succeeded(site.add())

    assert [request(site, "GET", "/pipeline", headers) for headers in ({}, LOGIN)] == [401, 200]
    assert request(site, "POST", "/pipeline/actions", LOGIN | FORM) == status

    assert site.outbox.value("select count(*) from tailcar_outbox.operator_action where who like '%(shared key)'") == marks
    until(lambda: site.get("/pipeline/health")[0] == 200)
    assert "http://127.0.0.2:" in site.log() and KEY not in site.log()


@pytest.mark.parametrize(
    ("flag", "words"),
    [("--console=0", "at least 32 characters"), ("--console=localhost", "expected a port, or"), ("--read-only", "--console <")],
)
def test_console_that_is_set_up_wrongly_stops_the_start(site, flag, words):
    assert site.start(flag, TAILCAR_CONSOLE_KEY="short").wait(60) == 2
    assert words in site.log()


def test_worker_and_its_console_work_behind_a_pooler_with_default_settings(site, outbox):
    with pooler.in_front_of(outbox.url) as url:
        worker = site.start("--console=0", DATABASE_URL=url, TAILCAR_CONSOLE_KEY=KEY)
        try:
            assert site.succeeded(site.add()) == (1, 1)
            assert request(site, "GET", "/pipeline", LOGIN) == 200
        finally:
            worker.terminate()
            worker.wait(60)


def test_password_of_the_clients_tls_key_is_not_logged(site, outbox):
    site.start(DATABASE_URL=f"{outbox.url}?sslpassword=hunter2", RUST_LOG="trace")

    site.succeeded(site.add())
    assert "hunter2" not in site.log()
