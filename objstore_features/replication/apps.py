"""The Django application `replication`."""

from django.apps import AppConfig


class ReplicationConfig(AppConfig):
    name = "objstore_features.replication"
    label = "replication"
