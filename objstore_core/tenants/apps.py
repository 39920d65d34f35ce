"""The Django application `tenants`."""

import importlib

from django.apps import AppConfig


class TenantsConfig(AppConfig):
    """Who may do what."""

    name = "objstore_core.tenants"
    default_auto_field = "django.db.models.BigAutoField"

    def ready(self) -> None:
        """The audit trail hears of what is done to jobs when its module is loaded."""
        importlib.import_module("objstore_core.tenants.audit")
