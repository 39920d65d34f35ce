"""The change feed in Django admin."""

from __future__ import annotations

import json

from django.contrib import admin, messages
from django.db.models import QuerySet
from django.db.models.expressions import RawSQL
from django.http import HttpRequest

from objstore_core.django_helpers.admin_base import ReadOnlyAdmin, actor
from objstore_core.django_helpers.admin_lists import KnownValues, LongList
from objstore_core.jobs.models import Change, FeedCursor
from storage_nodes.journal import feed, registry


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


@admin.register(FeedCursor)
class FeedCursorAdmin(ReadOnlyAdmin):
    """Consumers of the change feed."""

    list_display = ("name", "state", "reason", "updated")
    list_filter = ("state",)
    search_fields = ("name",)
    ordering = ("name",)
    actions = ("resync",)

    def has_operate_permission(self, request: HttpRequest) -> bool:
        """Cursors cannot be edited, so the change permission stands for the action."""
        return request.user.has_perm("jobs.change_feedcursor")

    @admin.action(description="Request a resync", permissions=["operate"])
    def resync(self, request: HttpRequest, chosen: QuerySet[FeedCursor]) -> None:
        for cursor in chosen:
            feed.request_resync(cursor.name, actor(request))
        messages.info(request, "The selected consumers will resync.")
