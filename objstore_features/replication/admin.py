"""Remotes, links, their backlog and imports in the admin."""

from __future__ import annotations

from django.contrib import admin
from django.db.models import QuerySet
from django.http import HttpRequest

from objstore_core.django_helpers.admin_base import ReadOnlyAdmin, actor
from objstore_features.replication.models import (
    Handover,
    Import,
    ImportedIdentity,
    ImportedVersion,
    ImportItem,
    Link,
    MinioRelease,
    MinioVolume,
    PlainReplica,
    Remote,
    Resync,
    Selection,
    Tombstone,
    Transfer,
)
from objstore_features.replication.transfers import links


@admin.register(Remote)
class RemoteAdmin(ReadOnlyAdmin):
    """Remotes are registered with `objstore remote add` or through the REST API."""

    list_display = fields = ("name", "endpoint", "region", "is_objstore", "tenant", "bandwidth")
    search_fields = ("name", "endpoint")


@admin.register(Link)
class LinkAdmin(ReadOnlyAdmin):
    list_display = ("bucket", "destination", "lag", "last_error")
    search_fields = ("bucket__name", "destination")
    actions = ("verify", "repair")

    def has_operate_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm("replication.change_link")

    def lag(self, link: Link) -> str:
        return "{lag_s} s, {pending_objects} objects, {pending_bytes} bytes".format(
            **links.status(link)
        )

    @admin.action(description="Compare both sides", permissions=["operate"])
    def verify(self, request: HttpRequest, chosen: QuerySet[Link], repair: bool = False) -> None:
        for link in chosen:
            links.verify(link, repair=repair, actor=actor(request))
        self.message_user(request, "Queued. Each link shows its report when the job is done.")

    @admin.action(description="Compare and repair", permissions=["operate"])
    def repair(self, request: HttpRequest, chosen: QuerySet[Link]) -> None:
        self.verify(request, chosen, repair=True)


@admin.register(Transfer)
class TransferAdmin(ReadOnlyAdmin):
    list_display = ("id", "link", "action", "key", "size", "since", "attempts", "last_error")
    list_select_related = ("link__bucket",)
    search_fields = ("=key",)


@admin.register(PlainReplica)
class PlainReplicaAdmin(ReadOnlyAdmin):
    list_display = ("identity", "link", "remote_id")
    list_select_related = ("link__bucket",)
    search_fields = ("=remote_id",)


@admin.register(Import)
class ImportAdmin(ReadOnlyAdmin):
    list_display = ("remote", "tenant", "copied_versions", "copied_bytes", "created", "finished")
    search_fields = ("remote__name",)


@admin.register(ImportedIdentity)
class ImportedIdentityAdmin(ReadOnlyAdmin):
    list_display = fields = ("name", "kind", "tenant", "remote")
    list_select_related = ("remote", "tenant")
    search_fields = ("name",)


@admin.register(ImportedVersion)
class ImportedVersionAdmin(ReadOnlyAdmin):
    list_display = ("id", "remote", "version_id")
    list_select_related = ("remote",)
    search_fields = ("=id",)


@admin.register(ImportItem)
class ImportItemAdmin(ReadOnlyAdmin):
    list_display = ("id", "run", "key", "size", "attempts", "last_error")
    list_select_related = ("run__remote",)
    search_fields = ("=key",)


@admin.register(Selection)
class SelectionAdmin(ReadOnlyAdmin):
    list_display = fields = ("version_id", "link_id")
    readonly_fields = ("link_id",)
    search_fields = ("=version_id",)


@admin.register(Handover)
class HandoverAdmin(ReadOnlyAdmin):
    list_display = ("version_id", "bucket_id", "destinations")
    search_fields = ("=version_id",)


@admin.register(Resync)
class ResyncAdmin(ReadOnlyAdmin):
    list_display = ("bucket", "backfill")
    search_fields = ("bucket__name",)


@admin.register(Tombstone)
class TombstoneAdmin(ReadOnlyAdmin):
    list_display = ("id", "bucket_id", "marker")
    search_fields = ("=bucket_id",)


@admin.register(MinioVolume)
class MinioVolumeAdmin(ReadOnlyAdmin):
    list_display = ("id", "state", "drive_count", "converted_bytes", "created")
    search_fields = ("=state",)


@admin.register(MinioRelease)
class MinioReleaseAdmin(ReadOnlyAdmin):
    list_display = ("path", "label", "holder")
    search_fields = ("=path",)
