"""Audit trails in the admin."""

from django.contrib import admin

from objstore_core.django_helpers.admin_base import ReadOnlyAdmin
from objstore_features.audit.models import Chain, Record, Trail


@admin.register(Trail)
class TrailAdmin(ReadOnlyAdmin):
    list_display = ("name", "destination", "backlog", "last_error")
    search_fields = ("name",)


@admin.register(Chain)
class ChainAdmin(ReadOnlyAdmin):
    list_display = ("id", "trail", "length", "delivered", "extended")


@admin.register(Record)
class RecordAdmin(ReadOnlyAdmin):
    list_display = ("at", "trail", "body")
