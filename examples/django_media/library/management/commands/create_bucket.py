"""`manage.py create_bucket`."""

from typing import Any

from django.conf import settings
from django.core.files.storage import storages
from django.core.management.base import BaseCommand


class Command(BaseCommand):
    help = "Create the media bucket and send its uploads to the event target `library`."

    def handle(self, *args: Any, **options: Any) -> None:
        storage: Any = storages["default"]
        rule = {
            "QueueArn": "arn:objstore:sqs:::library",
            "Events": ["s3:ObjectCreated:*"],
            "Filter": {
                "Key": {"FilterRules": [{"Name": "prefix", "Value": settings.UPLOAD_PREFIX}]}
            },
        }
        storage.bucket.create()
        storage.bucket.Notification().put(NotificationConfiguration={"QueueConfigurations": [rule]})
