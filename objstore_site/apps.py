"""The Django application `objstore_site`: commands and system checks."""

from __future__ import annotations

import importlib
from typing import Any

from django.apps import AppConfig
from django.db.models.signals import pre_save

from objstore_site.console.host_names import allow_underscores


class SiteConfig(AppConfig):
    """The roof."""

    name = "objstore_site"
    verbose_name = "objstore"

    def ready(self) -> None:
        """Checks register themselves when their module loads."""
        importlib.import_module("objstore_site.checks")
        importlib.import_module("objstore_site.console.login_signals")
        allow_underscores()
        pre_save.connect(_without_form, sender="axes.AccessAttempt")


def _without_form(instance: Any, **_: Any) -> None:
    """Of a failed log-in only who and whence is kept. A form may hold what no database takes: the
    failure would not be counted, and guessing never end.
    """
    instance.get_data = instance.post_data = ""
