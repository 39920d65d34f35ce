"""The Django application `objstore_audit`."""

from django.apps import AppConfig


class AuditConfig(AppConfig):
    name = "objstore_features.audit"
    label = "objstore_audit"
    verbose_name = "Audit trails"
