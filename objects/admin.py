"""Versions, extents, uploads, parts and usage in Django admin: to look at, never to change.

These tables may hold billions of rows: they are searched by id, or by bucket and the beginning of a
key, as `bucket/begin`.
"""

from __future__ import annotations

from typing import Any

from django.contrib import admin
from django.db.models import QuerySet

from objects.models import (
    AccessSummary,
    Extent,
    ObjectAccess,
    Part,
    RemoteCopy,
    Rename,
    SegmentErasure,
    Transfer,
    Upload,
    Usage,
    Version,
)
from objstore_core.django_helpers.admin_base import ReadOnlyAdmin
from objstore_core.django_helpers.admin_lists import LongList


class _LongList(LongList):
    """Rows by id, or by where they belong."""

    search_help_text = "An id, or bucket/key-prefix"
    ids: tuple[str, ...] = ("id",)
    # The way to bucket and key.
    place = ""

    def named(self, queryset: QuerySet[Any], term: str) -> QuerySet[Any]:
        bucket, _, key = term.partition("/")
        wanted = {f"{self.place}bucket__name": bucket}
        if key:
            wanted[f"{self.place}key__startswith"] = key
        return queryset.filter(**wanted)


@admin.register(Version)
class VersionAdmin(_LongList):
    """Objects, their older versions, and delete markers."""

    list_display = (
        "bucket",
        "key",
        "shown_id",
        "is_latest",
        "is_marker",
        "size",
        "storage_class",
        "storage_policy",
        "last_modified",
    )
    list_display_links = ("key",)
    list_filter = ("is_latest", "is_marker")
    list_select_related = ("bucket",)
    search_fields = ("key",)
    ordering = ("bucket_id", "key", "rank")

    @admin.display(description="version id")
    def shown_id(self, version: Version) -> str:
        return "null" if version.is_null else version.id.hex


@admin.register(Extent)
class ExtentAdmin(_LongList):
    """Which bytes of a version or part lie where; search by version, part or segment."""

    list_display = ("id", "version_id", "part_id", "position", "segment_id", "offset", "length")
    search_fields = ("segment_id",)
    search_help_text = "The id of a version, part or segment, or bucket/key-prefix"
    ordering = ("-id",)
    ids = ("version_id", "part_id", "segment_id")
    place = "version__"


@admin.register(Upload)
class UploadAdmin(_LongList):
    """Multipart uploads, open ones and those completed of late."""

    list_display = ("bucket", "key", "id", "state", "initiated", "storage_class")
    list_display_links = ("key",)
    list_filter = ("state",)
    list_select_related = ("bucket",)
    search_fields = ("key",)
    ordering = ("bucket_id", "key", "initiated")


@admin.register(Part)
class PartAdmin(_LongList):
    """Parts of open uploads."""

    list_display = ("upload_id", "number", "size", "etag", "last_modified")
    search_fields = ("upload_id",)
    search_help_text = "The id of an upload or part, or bucket/key-prefix"
    ordering = ("upload_id", "number")
    ids = ("id", "upload_id")
    place = "upload__"


@admin.register(Usage)
class UsageAdmin(ReadOnlyAdmin):
    """What each bucket holds, as of its last fold."""

    list_display = ("bucket", "bytes", "objects", "versions", "folded_at")
    list_select_related = ("bucket",)
    search_fields = ("bucket__name",)
    ordering = ("bucket_id",)


@admin.register(RemoteCopy)
class RemoteCopyAdmin(LongList):
    """Versions' data on remote tiers."""

    list_display = (
        "id",
        "tier_id",
        "version_id",
        "size",
        "state",
        "local_copy",
        "checked",
        "problem",
    )
    list_filter = ("state",)
    search_fields = ("id",)
    search_help_text = "An id, or a storage class"
    ordering = ("-id",)
    ids = ("id",)

    def named(self, queryset: QuerySet[Any], term: str) -> QuerySet[Any]:
        return queryset.filter(tier_id=term.upper())


@admin.register(Transfer)
class TransferAdmin(ReadOnlyAdmin):
    """Large moves that are under way, and moves that have failed."""

    list_display = ("id", "job", "bucket", "key", "size", "done_bytes", "attempts", "error")
    search_fields = ("=bucket", "=key")
    ordering = ("-id",)


@admin.register(ObjectAccess)
class ObjectAccessAdmin(ReadOnlyAdmin):
    list_display = ("version_id", "last_read", "read_days", "wants_promotion")
    search_fields = ("=version_id",)
    ordering = ("-version_id",)
    show_full_result_count = False


@admin.register(AccessSummary)
class AccessSummaryAdmin(ReadOnlyAdmin):
    list_display = ("bucket_id", "scanned", "promoted_on", "promoted_bytes")
    search_fields = ("=bucket_id",)
    ordering = ("bucket_id",)


@admin.register(SegmentErasure)
class SegmentErasureAdmin(ReadOnlyAdmin):
    list_display = ("segment_id", "checked", "named_bytes")
    search_fields = ("=segment_id",)
    ordering = ("-segment_id",)
    show_full_result_count = False


@admin.register(Rename)
class RenameAdmin(ReadOnlyAdmin):
    list_display = ("key", "bucket_id", "version_id", "created")
    search_fields = ("=version_id",)
    ordering = ("-created",)
    show_full_result_count = False
