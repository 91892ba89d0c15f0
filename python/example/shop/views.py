from django.db import connection, transaction
from django.http import HttpRequest, JsonResponse
from django.urls import path
from django.views.decorators.http import require_POST

from shop.jobs import ForOrder, receipt
from shop.models import Order


@require_POST
@transaction.atomic
def place_order(request: HttpRequest) -> JsonResponse:
    order = Order.objects.create(email=request.POST["email"])
    receipt.enqueue(connection, ForOrder(order_id=order.pk), key=f"order:{order.pk}")
    return JsonResponse({"order_id": order.pk})


urlpatterns = [path("orders", place_order)]
