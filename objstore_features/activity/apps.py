"""The Django application `activity`."""

from django.apps import AppConfig


class ActivityConfig(AppConfig):
    name = "objstore_features.activity"
    verbose_name = "Traffic and capacity"
