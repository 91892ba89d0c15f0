import tailcar
from django.core.mail import send_mail
from django.db.backends.base.base import BaseDatabaseWrapper
from pydantic import BaseModel
from tailcar.django import Django

from shop.models import Order, Receipt


class ForOrder(BaseModel):
    order_id: int


receipt = tailcar.JobType("receipt", ForOrder, destination="orders")
receipt_mail = tailcar.JobType("receipt-mail", ForOrder, destination="orders")
pipeline = tailcar.Pipeline(Django())


@pipeline.transaction(receipt)
def write_receipt(job: tailcar.Job[ForOrder], db: BaseDatabaseWrapper) -> None:
    try:
        order = Order.objects.get(pk=job.payload.order_id)
    except Order.DoesNotExist as error:
        raise tailcar.Permanent("NO_ORDER") from error
    Receipt.objects.create(order=order)
    receipt_mail.enqueue(db, job.payload)


@pipeline.external(receipt_mail)
def mail_receipt(job: tailcar.Job[ForOrder]) -> None:
    order = Order.objects.get(pk=job.payload.order_id)
    send_mail(f"Your order {order.pk}", "Thank you.", "shop@example.com", [order.email])
