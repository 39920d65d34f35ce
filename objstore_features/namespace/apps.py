"""The Django application `objstore_namespace`."""

from __future__ import annotations

from typing import Any

from django.apps import AppConfig
from django.db import connections
from django.db.models.signals import pre_migrate


class NamespaceConfig(AppConfig):
    name = "objstore_features.namespace"
    label = "objstore_namespace"
    verbose_name = "Namespace"

    def ready(self) -> None:
        pre_migrate.connect(_allow_changing_the_copy, sender=self)


def _allow_changing_the_copy(using: str, **_: Any) -> None:
    """Each cell migrates its own copy of the directory's tables."""
    with connections[using].cursor() as cursor:
        cursor.execute("SELECT set_config('objstore.namespace_copy', 'on', true)")
