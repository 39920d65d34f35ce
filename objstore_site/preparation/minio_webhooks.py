"""Registering the event targets that MINIO_NOTIFY_WEBHOOK_* describes."""

from __future__ import annotations

from django.core.management.base import CommandError

from objstore_core.base.config import environment
from objstore_core.base.errors import StoreError
from objstore_features.events import targets
from objstore_features.events.models import EventTarget
from objstore_features.events.senders import Destination
from objstore_features.minio_config import variables, webhooks


def register(tenant: str, actor: str) -> None:
    """Make the targets of MinIO's variables what these say. One that exists keeps its tenant."""
    for name, webhook in webhooks.enabled(variables.gather(environment())).items():
        exists = EventTarget.objects.filter(name=name).exists()
        try:
            targets.add(
                name,
                "webhook",
                Destination(url=webhook.url, token=webhook.token),
                tenant=None if exists else tenant,
                format="minio",
                update=exists,
                may_drop_token=True,
                actor=actor,
            )
        except StoreError as error:
            raise CommandError(f"MINIO_NOTIFY_WEBHOOK_*_{name}: {error.message}") from None
