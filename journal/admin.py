"""The change feed in Django admin."""

from __future__ import annotations

import json

from django.contrib import admin
from django.db.models.expressions import RawSQL

from django_common.admin_lists import KnownValues, LongList
from jobs.models import Change
from journal import registry


class KindFilter(KnownValues):
    """The kinds of change."""

    title = parameter_name = "kind"
    values = registry.KINDS


@admin.register(Change)
class ChangeAdmin(LongList):
    """Recent changes, newest first."""

    list_display = ("id", "at", "kind", "bucket_id", "key", "seq")
    list_filter = (KindFilter, "at")
    search_fields = ("=bucket_id", "key")
    exclude = ("body",)
    readonly_fields = ("details",)
    # The table's only index.
    ordering = (RawSQL("xid", ()).desc(), "-id")

    def details(self, change: Change) -> str:
        """The body, without password hashes and other secrets."""
        return json.dumps(registry.without_secrets(change.kind, change.body), ensure_ascii=False)
