"""The Django application `dashboard`."""

from django.apps import AppConfig


class DashboardConfig(AppConfig):
    name = "objstore_api.dashboard"
    label = "dashboard"
