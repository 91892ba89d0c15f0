import pytest
from django.db import connection
from shop.jobs import ForOrder, pipeline, receipt
from shop.models import Order, Receipt

pytestmark = pytest.mark.django_db(transaction=True)


def test_order_gets_one_receipt_despite_a_crash(tailcar_jobs):
    order = Order.objects.create(email="buyer@example.com")

    outcome = tailcar_jobs(pipeline).crash_and_retry(receipt, ForOrder(order_id=order.pk))

    assert (outcome.state, Receipt.objects.count()) == ("succeeded", 1)


def test_placing_an_order_enqueues_its_receipt(tailcar_jobs, client):
    tailcar_jobs(pipeline)  # installs the outbox

    order_id = client.post("/orders", {"email": "buyer@example.com"}).json()["order_id"]

    assert receipt.state(connection, f"order:{order_id}") == "queued"
