"""The activity history in the admin."""

from django.contrib import admin

from objstore_core.django_helpers.admin_base import ReadOnlyAdmin
from objstore_core.tenants.models import KeyUse
from objstore_features.activity.models import (
    Acknowledgement,
    CapacitySample,
    DailyTraffic,
    FailedRequest,
    NotificationAddress,
    RequestWatch,
    TrafficSample,
)


@admin.register(FailedRequest)
class FailedRequestAdmin(ReadOnlyAdmin):
    list_display = ("at", "operation", "resource", "status", "code", "principal", "count")
    search_fields = ("=request_id", "resource", "code", "principal")


@admin.register(TrafficSample)
class TrafficSampleAdmin(ReadOnlyAdmin):
    list_display = ("at", "step_s", "tenant_id", "bytes_in", "bytes_out", "server_errors")
    search_fields = ("=tenant_id",)


@admin.register(CapacitySample)
class CapacitySampleAdmin(ReadOnlyAdmin):
    list_display = ("at", "used_bytes", "size_bytes")
    search_fields = ("^at",)


@admin.register(DailyTraffic)
class DailyTrafficAdmin(ReadOnlyAdmin):
    list_display = ("day", "tenant_id", "bucket", "requests", "bytes_in", "bytes_out")
    search_fields = ("=tenant_id", "bucket")


@admin.register(RequestWatch)
class RequestWatchAdmin(ReadOnlyAdmin):
    list_display = ("id", "tenant_id", "term", "seen", "expires_at")
    search_fields = ("term",)


@admin.register(KeyUse)
class KeyUseAdmin(ReadOnlyAdmin):
    list_display = ("key_id", "at")
    search_fields = ("key__id",)


@admin.register(NotificationAddress)
class NotificationAddressAdmin(ReadOnlyAdmin):
    list_display = fields = ("name", "service", "is_heartbeat")
    search_fields = ("name",)


@admin.register(Acknowledgement)
class AcknowledgementAdmin(ReadOnlyAdmin):
    list_display = ("key", "actor", "at")
    search_fields = ("key",)
