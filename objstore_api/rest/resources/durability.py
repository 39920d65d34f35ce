"""The redundancy of an object, a bucket and the cluster, and what a failure would affect."""

from __future__ import annotations

from dataclasses import fields
from typing import Any
from uuid import UUID

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objects.services import buckets
from objects.services.reports import durability_report, lost_objects
from objects.services.reports.risk import estimate
from objects.services.reports.risk.model import Assumptions
from objects.services.versions import read
from objstore_api.rest.resources.objects import VersionQuery
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape
from objstore_api.rest.views import ApiView, DataView, call
from objstore_core.tenants.models import Role
from storage_nodes.cluster import exposure


class ToleranceSerializer(Shape):
    """Further losses survived; -1 if unreadable, null without data on drives."""

    drives = serializers.IntegerField(allow_null=True)
    nodes = serializers.IntegerField(allow_null=True)
    zones = serializers.IntegerField(allow_null=True)


class RedundancyLevelSerializer(ToleranceSerializer):
    degraded = serializers.BooleanField()
    segments = serializers.IntegerField()
    size_bytes = serializers.IntegerField()


class RedundancySerializer(Shape):
    tolerance = ToleranceSerializer()
    levels = RedundancyLevelSerializer(many=True)


class ClusterRedundancySerializer(RedundancySerializer):
    journal = ToleranceSerializer(
        help_text="Losses after which the database can be rebuilt; -1 if it cannot be, null"
        " before the first snapshot. It limits `tolerance`."
    )


class ShardSerializer(Shape):
    index = serializers.IntegerField()
    role = serializers.CharField(help_text="`data`, `parity` or `copy`.")
    drive = serializers.IntegerField(allow_null=True)
    node = serializers.CharField(allow_null=True)
    zone = serializers.CharField(allow_null=True)
    state = serializers.CharField(help_text="`ok`, `missing`, `corrupt` or `unreachable`.")
    verified_at = serializers.DateTimeField(allow_null=True)


class SegmentSerializer(Shape):
    id = serializers.UUIDField()
    storage_policy = serializers.CharField()
    state = serializers.CharField()
    needed = serializers.IntegerField()
    inconsistent = serializers.BooleanField()
    shards = ShardSerializer(many=True)


class ObjectShardsSerializer(RedundancySerializer):
    spare_disks = serializers.IntegerField(
        allow_null=True, help_text="Losses of disks that it survives. Drives may share a disk."
    )
    yearly_loss = serializers.FloatField(allow_null=True, help_text="The estimated probability.")
    verifying = serializers.BooleanField()
    lost = serializers.BooleanField(help_text="Its data is missing or damaged beyond repair.")
    segments = SegmentSerializer(many=True)
    next_after = serializers.UUIDField(allow_null=True)


class WhatIfSerializer(ClusterRedundancySerializer):
    without_drives = serializers.ListField(child=serializers.IntegerField())
    lost = serializers.DictField(help_text="How many `versions`, `parts` and `segments` are lost.")
    unexamined_segments = serializers.IntegerField(
        help_text="Damaged segments whose lost objects are not known yet."
    )
    unreadable = serializers.ListField(
        child=serializers.DictField(), help_text="`bucket`, `versions` and `size_bytes`."
    )
    examples = serializers.ListField(
        child=serializers.DictField(), help_text="`bucket`, `key` and `version_id`."
    )


class LostObjectSerializer(Shape):
    bucket = serializers.CharField()
    key = serializers.CharField()
    version_id = serializers.CharField(allow_null=True, help_text="Null for a part.")
    upload_id = serializers.CharField(allow_null=True)
    part_number = serializers.IntegerField(allow_null=True)
    size_bytes = serializers.IntegerField()


class LostObjectsSerializer(Shape):
    lost = LostObjectSerializer(many=True)
    next_after = serializers.UUIDField(allow_null=True)


class LostObjectsQuery(Shape):
    after = serializers.UUIDField(required=False, help_text="`next_after` of the previous page.")


class DurabilitySerializer(Shape):
    yearly_loss = serializers.FloatField(help_text="The probability of losing any data in a year.")
    causes = serializers.DictField(child=serializers.FloatField())
    yearly_downtime_s = serializers.FloatField(allow_null=True)
    availability = serializers.FloatField(allow_null=True)
    for_durability = serializers.ListField(
        child=serializers.DictField(), help_text="`change` and its `yearly_loss`, the best first."
    )
    for_availability = serializers.ListField(
        child=serializers.DictField(), help_text="`change` and its `yearly_downtime_s`."
    )
    store = serializers.DictField(help_text="The inputs that come from the store.")
    assumptions = serializers.DictField()


class DurabilityQuery(Shape):
    def get_fields(self) -> dict[str, Any]:
        return {
            one.name: serializers.FloatField(required=False, help_text=f"{one.metadata['label']}.")
            for one in fields(Assumptions)
        }


class ShardsQuery(VersionQuery):
    after = serializers.UUIDField(required=False, help_text="`next_after` of the previous page.")


class WhatIfQuery(Shape):
    drive = serializers.ListField(child=serializers.IntegerField(), default=list)
    node = serializers.ListField(child=serializers.CharField(), default=list)
    zone = serializers.ListField(child=serializers.CharField(), default=list)


@route("buckets/<str:bucket>/object-shards/<key:key>")
class ObjectShardsView(DataView):
    change_role = Role.TENANT_ADMIN

    @extend_schema(
        summary="List an object's shards",
        parameters=[ShardsQuery],
        responses=ObjectShardsSerializer,
    )
    def get(self, request: Request, bucket: str, key: str) -> Response:
        """Each shard's drive, node, zone and last check."""
        query = self.query(ShardsQuery)
        version = self._version(bucket, key, query.get("versionId"))
        return Response(durability_report.of_version(version, query.get("after")))

    @extend_schema(parameters=[VersionQuery], request=None, responses={202: ObjectShardsSerializer})
    def post(self, request: Request, bucket: str, key: str) -> Response:
        """Verify an object's shards. Poll until `verifying` is false."""
        version = self._version(bucket, key, self.query(VersionQuery).get("versionId"))
        durability_report.verify_version(version, actor=self.identity.actor)
        return Response(durability_report.of_version(version), status=202)

    def _version(self, bucket: str, key: str, version_id: str | None) -> UUID:
        return call(read.locate, self.requester, bucket, key, version_id).id


@route("buckets/<str:bucket>/redundancy")
class BucketRedundancyView(DataView):
    @extend_schema(summary="Show a bucket's redundancy", responses=RedundancySerializer)
    def get(self, request: Request, bucket: str) -> Response:
        """The bucket's bytes at each level of redundancy."""
        found = call(buckets.get, self.requester, bucket)
        return Response(durability_report.of_bucket(found.id))


@route("cluster/redundancy")
class ClusterRedundancyView(ApiView):
    @extend_schema(summary="Show the cluster's redundancy", responses=ClusterRedundancySerializer)
    def get(self, request: Request) -> Response:
        """The stored bytes at each level of redundancy, and the journal's tolerance."""
        return Response(exposure.of_store())


@route("cluster/durability")
class ClusterDurabilityView(ApiView):
    @extend_schema(parameters=[DurabilityQuery], responses=DurabilitySerializer)
    def get(self, request: Request) -> Response:
        """Estimate the cluster's durability and availability. Correlated failures are left out."""
        return Response(estimate.of_store(Assumptions(**self.query(DurabilityQuery))))


@route("cluster/what-if")
class WhatIfView(ApiView):
    @extend_schema(
        summary="Simulate the loss of drives, nodes or zones",
        parameters=[WhatIfQuery],
        responses=WhatIfSerializer,
    )
    def get(self, request: Request) -> Response:
        """What would be unreadable without these drives, nodes and zones."""
        query = self.query(WhatIfQuery)
        return Response(durability_report.what_if(query["drive"], query["node"], query["zone"]))


@route("cluster/lost-objects")
class LostObjectsView(ApiView):
    @extend_schema(
        summary="List lost objects", parameters=[LostObjectsQuery], responses=LostObjectsSerializer
    )
    def get(self, request: Request) -> Response:
        """The versions, and parts of open uploads, that are missing or damaged beyond repair."""
        return Response(lost_objects.page(self.query(LostObjectsQuery).get("after")))
