"""Buckets and their documents in Django admin. `objstore_api.dashboard.admin_site` adds the
forms.
"""

from __future__ import annotations

from django.contrib import admin

from buckets.models import AccessLevel, AccountMetadata, Bucket, BucketDocument, TempUrlKey
from objstore_core.django_helpers.admin_base import ReadOnlyAdmin
from storage_nodes.admin import PolicyFilter


class DocumentInline(admin.TabularInline):
    """The documents of one bucket."""

    model = BucketDocument
    fields = readonly_fields = ("kind", "body", "changed")
    extra = 0
    can_delete = False

    def has_add_permission(self, request: object, obj: object = None) -> bool:
        return False

    def has_change_permission(self, request: object, obj: object = None) -> bool:
        return False


@admin.register(Bucket)
class BucketAdmin(ReadOnlyAdmin):
    """Buckets: a change here would bypass the bucket's lock, so there is none."""

    list_display = ("name", "tenant", "region", "versioning", "storage_policy", "ack", "created")
    list_filter = ("versioning", PolicyFilter, "ack", "object_lock")
    list_select_related = ("tenant",)
    search_fields = ("=id", "name", "container_name", "tenant__name", "tenant__account_id")
    ordering = ("name",)
    inlines = (DocumentInline,)


@admin.register(BucketDocument)
class BucketDocumentAdmin(ReadOnlyAdmin):
    """Every bucket's configuration documents."""

    list_display = ("bucket", "kind", "changed")
    list_filter = ("kind",)
    list_select_related = ("bucket",)
    search_fields = ("bucket__name", "body")
    ordering = ("bucket__name", "kind")


@admin.register(AccountMetadata)
class AccountMetadataAdmin(ReadOnlyAdmin):
    """The metadata of Swift accounts."""

    list_display = ("tenant", "items")
    list_select_related = ("tenant",)
    search_fields = ("tenant__name", "tenant__account_id")
    ordering = ("tenant__name",)


@admin.register(TempUrlKey)
class TempUrlKeyAdmin(ReadOnlyAdmin):
    """Who has set a key for temporary URLs. The key itself is not shown."""

    list_display = fields = ("tenant", "bucket", "slot", "access_key", "created")
    list_select_related = ("tenant", "bucket", "access_key")
    search_fields = ("tenant__name", "bucket__name", "=access_key__id")
    ordering = ("-id",)


@admin.register(AccessLevel)
class AccessLevelAdmin(ReadOnlyAdmin):
    list_display = ("name", "days", "storage_policy", "drive_group", "tier")
    search_fields = ("name",)
    ordering = ("name",)
