"""Jobs in Django admin: what is owed and how far it is; pause, resume, cancel, retry."""

from __future__ import annotations

from collections.abc import Callable, Collection
from uuid import UUID

from django.contrib import admin, messages
from django.db.models import QuerySet
from django.http import HttpRequest

from objstore_core.django_helpers.admin_base import KeptAdmin, ReadOnlyAdmin, actor
from objstore_core.django_helpers.admin_lists import KnownValues, LongList
from objstore_core.jobs import control
from objstore_core.jobs.catalogue import FAMILIES
from objstore_core.jobs.models import (
    ClockState,
    CopyHold,
    DatabaseDisk,
    Job,
    JobDone,
    JobFamily,
    OutsidePlace,
    StoreInstance,
)


class FamilyFilter(KnownValues):
    """Families as the catalogue lists them."""

    title = parameter_name = "family"
    values = FAMILIES


@admin.register(Job)
class JobAdmin(ReadOnlyAdmin):
    """Unfinished jobs. They are changed by actions only: the runner owns the columns."""

    list_display = (
        "family", "subject", "state", "priority", "progress", "rate_per_s", "eta_s", "attempts",
        "run_at", "lease_until", "last_error", "changed",
    )  # fmt: skip
    list_display_links = ("family", "subject")
    list_filter = (FamilyFilter, "state", "cancel_requested")
    search_fields = ("=id", "subject", "key", "last_error")
    ordering = ("priority", "run_at")
    show_full_result_count = False
    actions = ("pause", "resume", "cancel", "retry")

    def has_operate_permission(self, request: HttpRequest) -> bool:
        """Who may change jobs may pause, resume, cancel and retry them."""
        return request.user.has_perm("jobs.change_job")

    @admin.action(description="Pause", permissions=["operate"])
    def pause(self, request: HttpRequest, chosen: QuerySet[Job]) -> None:
        self._do(request, chosen, control.pause, "paused")

    @admin.action(description="Resume", permissions=["operate"])
    def resume(self, request: HttpRequest, chosen: QuerySet[Job]) -> None:
        self._do(request, chosen, control.resume, "resumed")

    @admin.action(description="Cancel", permissions=["operate"])
    def cancel(self, request: HttpRequest, chosen: QuerySet[Job]) -> None:
        self._do(request, chosen, control.cancel, "cancelled")

    @admin.action(description="Retry now", permissions=["operate"])
    def retry(self, request: HttpRequest, chosen: QuerySet[Job]) -> None:
        self._do(request, chosen, control.retry, "queued to run now")

    def _do(
        self,
        request: HttpRequest,
        chosen: QuerySet[Job],
        does: Callable[[Collection[UUID]], int],
        done: str,
    ) -> None:
        number = control.operate(actor(request), does, chosen.values_list("id", flat=True))
        messages.info(request, f"{number} {'job' if number == 1 else 'jobs'} {done}.")


@admin.register(JobDone)
class JobDoneAdmin(LongList):
    """Finished jobs, until their day is dropped."""

    list_display = ("family", "subject", "outcome", "progress", "attempts", "finished")
    list_display_links = ("family", "subject")
    list_filter = (FamilyFilter, "outcome", "finished")
    search_fields = ("=id", "subject", "last_error")
    ordering = ("-finished", "-id")


@admin.register(JobFamily)
class JobFamilyAdmin(KeptAdmin):
    """What operators set for a family; empty fields mean the catalogue's values."""

    list_display = ("name", "paused", "interval_s", "steps_per_s", "last_slot", "changed")
    list_filter = ("paused",)
    search_fields = ("name",)
    readonly_fields = ("name", "last_slot", "changed")
    ordering = ("name",)
    actions = ("pause", "resume")

    @admin.action(description="Pause", permissions=["change"])
    def pause(self, request: HttpRequest, chosen: QuerySet[JobFamily]) -> None:
        for family in chosen:
            control.pause_family(family.name, actor(request))

    @admin.action(description="Resume", permissions=["change"])
    def resume(self, request: HttpRequest, chosen: QuerySet[JobFamily]) -> None:
        for family in chosen:
            control.resume_family(family.name, actor(request))


@admin.register(DatabaseDisk)
class DatabaseDiskAdmin(ReadOnlyAdmin):
    list_display = ("name", "state", "free_bytes", "size_bytes", "is_standby", "measured")
    search_fields = ("name",)
    ordering = ("name",)


@admin.register(ClockState)
class ClockStateAdmin(ReadOnlyAdmin):
    list_display = ("seen", "jumps")
    ordering = ("id",)


@admin.register(StoreInstance)
class StoreInstanceAdmin(ReadOnlyAdmin):
    list_display = ("id", "generation", "copy_reason")
    ordering = ("id",)


@admin.register(OutsidePlace)
class OutsidePlaceAdmin(ReadOnlyAdmin):
    list_display = ("name", "state", "reason")
    search_fields = ("name",)
    ordering = ("name",)


@admin.register(CopyHold)
class CopyHoldAdmin(ReadOnlyAdmin):
    """`objstore backup hold` and `objstore backup release` change them."""

    list_display = ("id", "began", "renewed", "lease_s")
    search_fields = ("id",)
