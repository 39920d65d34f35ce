"""CDNs, attached buckets and purges in the admin."""

from __future__ import annotations

from django.contrib import admin

from objstore_core.django_helpers.admin_base import ReadOnlyAdmin
from objstore_features.cdn.models import Attachment, Cdn, Purge


@admin.register(Cdn)
class CdnAdmin(ReadOnlyAdmin):
    """CDNs are registered with `objstore cdn add`, the dashboard or the REST API."""

    list_display = fields = ("name", "kind", "tenant", "domain", "urls", "resource_id")
    search_fields = ("name", "domain")


@admin.register(Attachment)
class AttachmentAdmin(ReadOnlyAdmin):
    list_display = ("host", "bucket", "cdn", "ttl_s")
    search_fields = ("host", "bucket")


@admin.register(Purge)
class PurgeAdmin(ReadOnlyAdmin):
    list_display = ("id", "cdn", "host", "scope", "path", "reason", "state", "due", "last_error")
    list_filter = ("state", "cdn")
    search_fields = ("=host", "=path")
