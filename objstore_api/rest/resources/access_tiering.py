"""Tiering by access: the store's levels, buckets' archive rules, and reserved drive groups."""

from __future__ import annotations

from dataclasses import asdict
from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from buckets.configuration.intelligent_tiering import MAX_RULES, ArchiveRule, ArchiveRules
from objects.services import buckets
from objects.services.tiers import reservations
from objects.services.tiers.access import levels, preview, report
from objstore_api.rest.configuration import Json, document, part
from objstore_api.rest.pagination import page_of
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape, Text
from objstore_api.rest.views import ApiView, DataView, call

_READ_RULES = "ListBucketIntelligentTieringConfigurations"


def _place(help_text: str) -> Any:
    return serializers.CharField(
        required=False, allow_null=True, allow_blank=True, max_length=64, help_text=help_text
    )


class AccessLevelSettingsSerializer(Shape):
    days = serializers.IntegerField(required=False, allow_null=True, help_text="Unread days.")
    storage_policy = _place("As in `ec-8-4@cold`.")
    drive_group = _place("The bucket's own policy on this group.")
    tier = _place("A remote storage class.")


class AccessLevelChangeSerializer(AccessLevelSettingsSerializer):
    level = serializers.CharField(max_length=64)


class AccessLevelSerializer(AccessLevelChangeSerializer):
    mapped = serializers.BooleanField()


class AmountSerializer(Shape):
    objects = serializers.IntegerField()
    bytes = serializers.IntegerField()


class LevelAmountSerializer(AmountSerializer):
    level = Text()
    mapped = serializers.BooleanField()


class UnreadAmountSerializer(AmountSerializer):
    from_days = serializers.IntegerField()
    to_days = serializers.IntegerField(allow_null=True, help_text="Exclusive.")


class AccessUsageSerializer(Shape):
    scanned = serializers.DateTimeField(allow_null=True, help_text="Of the oldest figures.")
    levels = LevelAmountSerializer(many=True)
    unread = UnreadAmountSerializer(many=True)
    untracked = AmountSerializer(help_text="Objects under 128 KiB.")


class TieringMovesSerializer(AmountSerializer):
    complete = serializers.BooleanField(help_text="If false, the numbers are lower bounds.")
    moves = serializers.ListField(
        child=serializers.DictField(), help_text="Each has source, destination, objects and bytes."
    )


class InDaysSerializer(Shape):
    in_days = serializers.IntegerField(
        default=0,
        min_value=0,
        max_value=preview.MAX_IN_DAYS,
        help_text="Look this far ahead, assuming that nothing is read.",
    )


class LevelPreviewSerializer(InDaysSerializer):
    change = AccessLevelChangeSerializer(required=False)


class ArchiveRuleSerializer(Shape):
    id = serializers.CharField(max_length=64)
    enabled = serializers.BooleanField(default=True)
    prefix = Text(required=False, allow_null=True, allow_blank=True)
    tags = serializers.DictField(child=Text(allow_blank=True), required=False)
    archive_days = serializers.IntegerField(required=False, allow_null=True)
    deep_archive_days = serializers.IntegerField(required=False, allow_null=True)


class ArchiveRulesSerializer(Shape):
    rules = serializers.ListField(child=ArchiveRuleSerializer(), min_length=1, max_length=MAX_RULES)


class RulesPreviewSerializer(InDaysSerializer):
    rules = serializers.ListField(
        child=ArchiveRuleSerializer(), required=False, max_length=MAX_RULES
    )


class GroupOwnerSerializer(Shape):
    tenant = serializers.CharField(max_length=200)


class GroupReservationSerializer(GroupOwnerSerializer):
    drive_group = Text()


def _parse_rules(given: Json, bucket: str) -> ArchiveRules:
    return ArchiveRules([ArchiveRule(**rule) for rule in given["rules"]])


part(
    "intelligent-tiering",
    ArchiveRulesSerializer,
    document(ArchiveRules, _parse_rules, asdict),
    "GetBucketIntelligentTieringConfiguration",
    title="Intelligent-Tiering rules",
)


@route("buckets/<str:bucket>/intelligent-tiering/usage")
class BucketAccessUsageView(DataView):
    @extend_schema(summary="Show a bucket's usage by access level", responses=AccessUsageSerializer)
    def get(self, request: Request, bucket: str) -> Response:
        """The bucket's bytes per level and by time since the last read."""
        view = call(buckets.get, self.requester, bucket, _READ_RULES)
        return Response(AccessUsageSerializer(report.usage(view.id)).data)


@route("buckets/<str:bucket>/intelligent-tiering/preview")
class RulesPreviewView(DataView):
    @extend_schema(
        summary="Preview a bucket's Intelligent-Tiering rules",
        request=RulesPreviewSerializer,
        responses=TieringMovesSerializer,
    )
    def post(self, request: Request, bucket: str) -> Response:
        """What would move under the given rules, or else the saved ones. Saves nothing."""
        view = call(preview.authorized_bucket, self.requester, bucket)
        given = self.body(RulesPreviewSerializer)
        rules = _parse_rules(given, bucket) if "rules" in given else None
        return Response(preview.of_rules(view, rules, given["in_days"]))


@route("tiering/levels")
class AccessLevelListView(ApiView):
    @extend_schema(responses=page_of(AccessLevelSerializer))
    def get(self, request: Request) -> Response:
        """List the access levels of INTELLIGENT_TIERING from hot to cold."""
        return Response({"results": levels.listing(), "next_cursor": None})


@route("tiering/levels/<str:name>")
class AccessLevelView(ApiView):
    @extend_schema(
        summary="Change an access level",
        request=AccessLevelSettingsSerializer,
        responses=AccessLevelSerializer,
    )
    def patch(self, request: Request, name: str) -> Response:
        """Map a level to a storage policy, a drive group or a remote tier, or change its days."""
        given = self.body(AccessLevelSettingsSerializer)
        return Response(levels.put(name, **given, actor=self.identity.actor))

    @extend_schema(responses={204: None})
    def delete(self, request: Request, name: str) -> Response:
        """Unmap an access level. Its objects stay where they are."""
        levels.remove(name, actor=self.identity.actor)
        return Response(status=204)


@route("tiering/usage")
class AccessUsageView(ApiView):
    @extend_schema(
        summary="Show the store's usage by access level", responses=AccessUsageSerializer
    )
    def get(self, request: Request) -> Response:
        """The store's bytes per level and by time since the last read."""
        return Response(AccessUsageSerializer(report.usage()).data)


@route("tiering/preview")
class LevelPreviewView(ApiView):
    @extend_schema(
        summary="Preview a change to the access levels",
        request=LevelPreviewSerializer,
        responses=TieringMovesSerializer,
    )
    def post(self, request: Request) -> Response:
        """What would move after a change of one level, or with the saved ones. Saves nothing."""
        given, wanted = self.body(LevelPreviewSerializer), levels.mapped()
        if change := given.get("change"):
            wanted = levels.changed(wanted, change.pop("level"), **change)
        return Response(preview.of_levels(wanted, given["in_days"]))


@route("group-reservations")
class GroupReservationListView(ApiView):
    @extend_schema(responses=page_of(GroupReservationSerializer))
    def get(self, request: Request) -> Response:
        """List the drive groups that are reserved for a tenant."""
        return Response({"results": reservations.listing(), "next_cursor": None})


@route("group-reservations/<str:name>")
class GroupReservationView(ApiView):
    @extend_schema(
        summary="Reserve a drive group for a tenant",
        request=GroupOwnerSerializer,
        responses=GroupReservationSerializer,
    )
    def put(self, request: Request, name: str) -> Response:
        """Reserve a drive group, so that it takes no other tenant's data."""
        tenant = self.identity.acting_user(self.body(GroupOwnerSerializer)["tenant"]).tenant
        return Response(reservations.reserve(name, tenant, actor=self.identity.actor))

    @extend_schema(summary="Release a reserved drive group", responses={204: None})
    def delete(self, request: Request, name: str) -> Response:
        """Open the group to all tenants again."""
        reservations.release(name, actor=self.identity.actor)
        return Response(status=204)
