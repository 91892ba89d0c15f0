from django.db import models


class Order(models.Model):
    email = models.EmailField()


class Receipt(models.Model):
    # Not unique: the job alone keeps an order from getting two.
    order = models.ForeignKey(Order, on_delete=models.CASCADE)
