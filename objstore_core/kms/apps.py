"""The Django application `kms`."""

from django.apps import AppConfig


class KmsConfig(AppConfig):
    name = "objstore_core.kms"
    label = "kms"
