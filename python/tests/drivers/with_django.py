"""Handlers that use Django's ORM."""

import django
import tailcar
from django.conf import settings
from django.db import models
from tailcar.django import Django

from . import LIBPQ, Driver, choosing_libpq

settings.configure(
    DATABASES={alias: {"ENGINE": "django.db.backends.postgresql", "NAME": "replaced"} for alias in ("default", "other")}
)
with choosing_libpq():
    django.setup()
    assert django.db.connection.Database.__name__ == LIBPQ


class DjangoEffect(models.Model):
    job_id = models.TextField()

    class Meta:
        app_label = "subject"
        db_table = "effect"


DRIVER = Driver(
    lambda: tailcar.Pipeline(Django()),
    lambda job, _: DjangoEffect.objects.create(job_id=job.id),
    lambda db, sql: db.cursor().execute(sql),
)
