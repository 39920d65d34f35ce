"""Registering the broker targets that MINIO_NOTIFY_* describes."""

from __future__ import annotations

from django.core.management.base import CommandError
from django.db import transaction

from objstore_core.base.config import environment
from objstore_core.base.errors import StoreError
from objstore_features.events import targets
from objstore_features.events.brokers.files import read_option
from objstore_features.events.models import EventTarget
from objstore_features.events.senders import Destination
from objstore_features.minio_config import brokers, variables


@transaction.atomic
def register(tenant: str, actor: str) -> None:
    """Each is named NAME.KIND, since MinIO's names are unique only within a kind."""
    for broker in brokers.enabled(variables.gather(environment())):
        name = f"{broker.name}.{broker.kind}"
        exists = EventTarget.objects.filter(name=name).exists()
        try:
            for option, (_, path) in broker.files.items():
                broker.options[option] = read_option(option, path)
            targets.add(
                name,
                broker.kind,
                Destination(**broker.options),
                tenant=None if exists else tenant,
                format="minio",
                update=exists,
                actor=actor,
            )
        except StoreError as error:
            raise CommandError(f"{broker.variable('*')}: {error.message}") from None
