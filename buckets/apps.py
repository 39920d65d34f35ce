"""The Django application `buckets`."""

import importlib

from django.apps import AppConfig


class BucketsConfig(AppConfig):
    """Buckets and their rules."""

    name = "buckets"
    default_auto_field = "django.db.models.BigAutoField"

    def ready(self) -> None:
        """Bucket policies follow renamed principals once this module is loaded."""
        importlib.import_module("buckets.principals")
