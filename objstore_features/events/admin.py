"""Event targets and undelivered events in the admin."""

from __future__ import annotations

from django.contrib import admin
from django.db.models import QuerySet
from django.http import HttpRequest

from objstore_core.django_helpers.admin_base import ReadOnlyAdmin, actor
from objstore_features.events import delivery
from objstore_features.events.models import (
    Checkpoint,
    Delivery,
    EventTarget,
    SavedDelivery,
    Subscription,
)


@admin.register(EventTarget)
class EventTargetAdmin(ReadOnlyAdmin):
    """Targets are registered with `objstore events add NAME --url URL` or through the REST API."""

    list_display = fields = ("name", "kind", "format", "arn", "tenant", "address", "last_error")
    search_fields = ("name", "address")


@admin.register(Subscription)
class SubscriptionAdmin(ReadOnlyAdmin):
    list_display = search_fields = ("bucket_id", "document")


@admin.register(Delivery)
class DeliveryAdmin(ReadOnlyAdmin):
    list_display = ("id", "target", "bucket", "key", "dead", "attempts", "since", "last_error")
    list_filter = ("dead", "target")
    search_fields = ("=bucket", "=key")
    actions = ("retry", "discard")

    def has_operate_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm("events.change_delivery")

    @admin.action(description="Retry dead letters", permissions=["operate"])
    def retry(self, request: HttpRequest, chosen: QuerySet[Delivery]) -> None:
        self.message_user(
            request, f"Queued again: {delivery.retry(chosen, 'selection', actor(request))}"
        )

    @admin.action(description="Discard dead letters", permissions=["operate"])
    def discard(self, request: HttpRequest, chosen: QuerySet[Delivery]) -> None:
        self.message_user(
            request, f"Discarded: {delivery.discard(chosen, 'selection', actor(request))}"
        )


@admin.register(SavedDelivery)
class SavedDeliveryAdmin(ReadOnlyAdmin):
    """The queued events that the journal holds."""

    list_display = ("id", "target_id", "bucket", "key", "dead", "since")
    search_fields = ("=bucket", "=key")


@admin.register(Checkpoint)
class CheckpointAdmin(ReadOnlyAdmin):
    """From where a rebuild would send events again."""

    list_display = ("xid", "change_id", "complete_until", "checked")
