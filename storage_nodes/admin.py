"""Zones, nodes, drives and segments in Django admin.

Rows are made by registration and by the store itself; an operator edits a zone's name and a drive's
weight here. Everything else is observed.
"""

from django import forms
from django.contrib import admin

from core.errors import InvalidArgument
from django_common.admin_base import KeptAdmin, ReadOnlyAdmin
from django_common.admin_lists import KnownValues, LongList
from storage_nodes.models import MOST_WEIGHT, DefaultPolicy, Drive, Node, Zone
from storage_nodes.policy import OFFERED, group_name
from storage_nodes.segment_models import RetiredLayout, Segment, SegmentShard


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


class _DriveForm(forms.ModelForm):  # type: ignore[type-arg]  # Django's own is not generic
    weight = forms.FloatField(min_value=0, max_value=MOST_WEIGHT)
    group = forms.CharField(required=False)

    def clean_group(self) -> str:
        try:
            return group_name(self.cleaned_data["group"] or self.instance.group)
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
        "reason",
        "size_bytes",
        "free_bytes",
        "device",
        "gone_since",
        "last_seen",
    )
    ordering = ("id",)


@admin.register(Segment)
class SegmentAdmin(LongList):
    """Segments: where the bytes are."""

    list_display = ("id", "storage_policy", "layout", "state", "epoch", "size", "drives", "created")
    list_filter = ("state", "layout", PolicyFilter)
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


@admin.register(RetiredLayout)
class RetiredLayoutAdmin(LongList):
    """Replaced shard files on their way to the trash."""

    list_display = ("segment_id", "epoch", "layout", "drives", "not_before", "trashed_at")
    list_filter = ("layout",)
    search_help_text = "The id of a segment"
    search_fields = ids = ("segment_id",)
    ordering = ("-id",)


@admin.register(DefaultPolicy)
class DefaultPolicyAdmin(ReadOnlyAdmin):
    """What new buckets get unless `OBJSTORE_CODING_DEFAULT_POLICY` is set."""

    list_display = search_fields = ("policy",)
