"""The app `tailcar.django`."""

from django.apps import AppConfig
from django.db.models.signals import pre_migrate

from .._django.migrate import migrate_outbox


class TailcarConfig(AppConfig):
    name = "tailcar.django"
    label = "tailcar"

    def ready(self) -> None:
        # This is a signal and not a Django migration, because the outbox keeps its own record of migrations, and must exist before
        # any migration that enqueues a job.
        pre_migrate.connect(migrate_outbox, sender=self)
