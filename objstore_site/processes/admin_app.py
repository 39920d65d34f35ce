"""Django's admin application, whose pages a command does not have to load."""

from django.contrib import admin
from django.contrib.admin.apps import SimpleAdminConfig


class DeferrableAdminConfig(SimpleAdminConfig):
    """Imports each application's `admin.py` during `django.setup()`, unless that is deferred.

    The URL configuration imports them in any case.
    """

    is_deferred = False

    def ready(self) -> None:
        super().ready()
        if not self.is_deferred:
            admin.autodiscover()
