"""The Django application of bucket notifications."""

from django.apps import AppConfig


class EventsConfig(AppConfig):
    """The label names the application in migrations, permissions and admin URLs."""

    name = "objstore_features.events"
    label = "events"
