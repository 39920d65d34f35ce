"""The task that objstore calls after an upload."""

from typing import Any
from urllib.parse import unquote_plus

from celery import shared_task

from .models import Document


@shared_task(name="library.record_upload", acks_late=True)
def record_upload(message: dict[str, Any]) -> None:
    """An event can arrive more than once, so this must be safe to repeat."""
    for record in message.get("Records", ()):
        uploaded = record["s3"]["object"]
        Document.objects.update_or_create(
            file=unquote_plus(uploaded["key"]), defaults={"size": uploaded["size"]}
        )
