"""The Django application `journal`."""

from django.apps import AppConfig
from django.db.backends.signals import connection_created

from storage_nodes.journal import attribution, rechecked_lookups


class JournalConfig(AppConfig):
    """The journal's SQL functions, and the change feed's command and admin pages."""

    name = "storage_nodes.journal"

    def ready(self) -> None:
        connection_created.connect(attribution.attach)
        rechecked_lookups.register()
