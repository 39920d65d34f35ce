"""Zones, nodes, drives and segments in Django admin.

Rows are made by registration and by the store itself; an operator edits a zone's name and a drive's
weight here. Everything else is observed.
"""

from collections.abc import Iterable

from django import forms
from django.contrib import admin, messages
from django.db.models import BooleanField, QuerySet
from django.db.models.expressions import RawSQL
from django.http import HttpRequest

from objstore_core.base.errors import InvalidArgument, InvalidRequest
from objstore_core.base.wording import counted
from objstore_core.django_helpers.admin_base import KeptAdmin, ReadOnlyAdmin, actor
from objstore_core.django_helpers.admin_lists import KnownValues, LongList
from storage_nodes.cluster import draining, groups
from storage_nodes.maintenance import checks
from storage_nodes.models import (
    MOST_WEIGHT,
    ClusterSetting,
    Compression,
    DatabaseHistory,
    DefaultPolicy,
    DivergedRow,
    Drive,
    DriveCoverage,
    GroupReservation,
    MetadataCheck,
    Node,
    Zone,
)
from storage_nodes.policy import OFFERED, group_name
from storage_nodes.segment_models import (
    KeptShard,
    RetiredLayout,
    Segment,
    SegmentCheck,
    SegmentShard,
)

_IS_UNUSED = """NOT EXISTS (
    SELECT FROM segment s WHERE (s.id, s.epoch) = (kept_shard.segment_id, kept_shard.epoch)
       AND s.state <> 'dead' AND s.drives[kept_shard.index + 1] = kept_shard.drive)
AND NOT EXISTS (
    SELECT FROM retired_layout r
     WHERE (r.segment_id, r.epoch) = (kept_shard.segment_id, kept_shard.epoch)
       AND r.trashed_at IS NULL AND r.drives[kept_shard.index + 1] = kept_shard.drive)
AND (EXISTS (SELECT FROM segment s WHERE s.id = kept_shard.segment_id)
     OR NOT EXISTS (SELECT FROM extent e WHERE e.segment_id = kept_shard.segment_id))
"""


class PolicyFilter(KnownValues):
    """Storage policies."""

    title = "storage policy"
    parameter_name = "storage_policy"
    values = OFFERED


@admin.register(Zone)
class ZoneAdmin(KeptAdmin):
    """Failure domains."""

    list_display = ("name",)
    search_fields = ("name",)
    ordering = ("name",)


@admin.register(Node)
class NodeAdmin(KeptAdmin):
    """Daemons."""

    list_display = ("name", "zone", "state", "address", "last_seen")
    list_filter = ("state", "zone")
    list_select_related = ("zone",)
    search_fields = ("name", "address")
    fields = ("name", "zone", "state", "address", "socket", "host", "last_seen", "id")
    readonly_fields = ("id", "name", "state", "address", "socket", "host", "last_seen")
    ordering = ("name",)
    actions = ("drain",)

    @admin.action(description="Drain all drives", permissions=["change"])
    def drain(self, request: HttpRequest, chosen: QuerySet[Node]) -> None:
        _drain(request, [drive for node in chosen for drive in draining.drives_of(node)])


def _drain(request: HttpRequest, drives: Iterable[Drive]) -> None:
    try:
        jobs = draining.start(drives, actor=actor(request))
    except InvalidRequest as error:
        messages.error(request, error.message)
    else:
        messages.success(request, f"Draining {counted(len(jobs), 'drive')}.")


class _DriveForm(forms.ModelForm):  # type: ignore[type-arg]  # Django's own is not generic
    weight = forms.FloatField(min_value=0, max_value=MOST_WEIGHT)
    group = forms.CharField(required=False)

    def clean_group(self) -> str:
        try:
            name = group_name(self.cleaned_data["group"] or self.instance.group)
            groups.require_may_join(name, self.instance)
            return name
        except InvalidArgument as error:
            raise forms.ValidationError(error.message) from None


@admin.register(Drive)
class DriveAdmin(KeptAdmin):
    """Drives; group and weight are what an operator decides."""

    form = _DriveForm

    list_display = (
        "id",
        "node",
        "path",
        "state",
        "group",
        "weight",
        "size_bytes",
        "free_bytes",
        "reason",
    )
    list_filter = ("state", "group", "node__zone", "node")
    list_select_related = ("node",)
    search_fields = ("path", "uuid", "node__name", "reason")
    readonly_fields = (
        "uuid",
        "node",
        "path",
        "state",
        "draining",
        "drained_at",
        "reason",
        "size_bytes",
        "free_bytes",
        "trash_bytes",
        "device",
        "disks",
        "gone_since",
        "last_seen",
    )
    ordering = ("id",)
    actions = ("drain", "undrain", "scrub")

    @admin.action(description="Drain", permissions=["change"])
    def drain(self, request: HttpRequest, chosen: QuerySet[Drive]) -> None:
        _drain(request, chosen)

    @admin.action(description="Stop draining", permissions=["change"])
    def undrain(self, request: HttpRequest, chosen: QuerySet[Drive]) -> None:
        draining.stop(chosen, actor=actor(request))
        messages.success(request, "The drives are no longer draining.")

    @admin.action(description="Scrub now", permissions=["change"])
    def scrub(self, request: HttpRequest, chosen: QuerySet[Drive]) -> None:
        jobs = [checks.request(f"drive:{drive.pk}", actor=actor(request)) for drive in chosen]
        messages.success(request, f"Scrubbing {counted(len(jobs), 'drive')}.")


@admin.register(Segment)
class SegmentAdmin(LongList):
    """Segments: where the bytes are."""

    list_display = (
        "id",
        "storage_policy",
        "layout",
        "state",
        "epoch",
        "size",
        "stored_size",
        "drives",
        "created",
    )
    list_filter = ("state", "layout", PolicyFilter, ("lost_since", admin.EmptyFieldListFilter))
    search_help_text = "The id of a segment"
    search_fields = ids = ("id",)
    ordering = ("-id",)


@admin.register(SegmentShard)
class SegmentShardAdmin(LongList):
    """Shards that are not where or as they should be."""

    list_display = ("segment_id", "epoch", "index", "drive_id", "state", "noticed")
    list_filter = ("state",)
    search_help_text = "The id of a segment"
    search_fields = ids = ("segment_id",)
    ordering = ("-id",)


@admin.register(SegmentCheck)
class SegmentCheckAdmin(LongList):
    """Scrub results."""

    list_display = ("segment_id", "completed", "inconsistent", "drives")
    list_filter = ("inconsistent",)
    search_help_text = "The id of a segment"
    search_fields = ids = ("segment_id",)
    ordering = ("-segment_id",)


@admin.register(RetiredLayout)
class RetiredLayoutAdmin(LongList):
    """Replaced shard files on their way to the trash."""

    list_display = ("segment_id", "epoch", "layout", "drives", "not_before", "trashed_at")
    list_filter = ("layout",)
    search_help_text = "The id of a segment"
    search_fields = ids = ("segment_id",)
    ordering = ("-id",)


@admin.register(KeptShard)
class KeptShardAdmin(ReadOnlyAdmin):
    """Quarantined files that stay under their own names, until you delete them.

    A file is left out while a segment uses it, or its replacement is incomplete, because
    deleting it could destroy live objects.
    """

    list_display = ("drive", "path", "reason")
    search_fields = ("path",)
    ordering = ("drive", "path")

    def get_queryset(self, request: HttpRequest) -> QuerySet[KeptShard]:
        return KeptShard.objects.filter(RawSQL(_IS_UNUSED, (), output_field=BooleanField()))


@admin.register(DefaultPolicy)
class DefaultPolicyAdmin(ReadOnlyAdmin):
    """What new buckets get; `objstore cluster default-policy` changes it."""

    list_display = search_fields = ("policy", "source")


@admin.register(Compression)
class CompressionAdmin(ReadOnlyAdmin):
    """`objstore cluster compression` changes it."""

    list_display = search_fields = ("enabled",)


@admin.register(ClusterSetting)
class ClusterSettingAdmin(ReadOnlyAdmin):
    """`objstore cluster settings` changes them."""

    list_display = search_fields = ("key", "value", "host")


@admin.register(GroupReservation)
class GroupReservationAdmin(ReadOnlyAdmin):
    list_display = ("group", "tenant")
    list_select_related = ("tenant",)
    search_fields = ("group", "tenant__name")
    ordering = ("group",)


@admin.register(DatabaseHistory)
class DatabaseHistoryAdmin(ReadOnlyAdmin):
    """The starts, promotions and recoveries of the database."""

    list_display = ("number", "cause", "began", "position", "is_current")
    search_fields = ("cause",)
    ordering = ("-number",)


@admin.register(DriveCoverage)
class DriveCoverageAdmin(ReadOnlyAdmin):
    """Any drive that is not covered holds collection; see `objstore status`."""

    list_display = ("drive", "state")
    list_select_related = ("drive",)
    search_fields = ("state",)
    ordering = ("drive_id",)


@admin.register(MetadataCheck)
class MetadataCheckAdmin(ReadOnlyAdmin):
    """Damage holds collection; see `objstore status`."""

    list_display = ("checked", "compared", "damage")
    search_fields = ("damage",)
    ordering = ("single",)


@admin.register(DivergedRow)
class DivergedRowAdmin(ReadOnlyAdmin):
    list_display = ("table_name", "key", "operation", "history")
    search_fields = ("table_name",)
    exclude = ("digests",)
    ordering = ("-id",)
