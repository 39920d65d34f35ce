"""Cluster status, nodes and drives."""

from __future__ import annotations

from typing import Any

from drf_spectacular.types import OpenApiTypes
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from rest.pagination import (
    PageQuery,
    filtered,
    page_of,
    paginate,
)
from rest.router import route
from rest.serializers import Shape
from rest.views import ApiView
from storage_nodes.cluster import drives
from storage_nodes.cluster.status import drive_line, status
from storage_nodes.models import MOST_WEIGHT, Drive, Node

_NODES = Node.objects.select_related("zone")
_DRIVES = Drive.objects.select_related("node__zone")


class NodeSerializer(serializers.ModelSerializer[Node]):
    zone = serializers.CharField(source="zone.name")

    class Meta:
        model = Node
        fields = ("id", "name", "zone", "state", "address", "last_seen")


class DriveSerializer(serializers.ModelSerializer[Drive]):
    zone = serializers.CharField()
    node = serializers.CharField()

    class Meta:
        model = Drive
        fields = (
            "id",
            "uuid",
            "zone",
            "node",
            "path",
            "state",
            "reason",
            "group",
            "weight",
            "size_bytes",
            "free_bytes",
        )

    def to_representation(self, instance: Drive) -> dict[str, Any]:
        return drive_line(instance)


class DriveQuery(PageQuery):
    node = serializers.CharField(required=False)
    group = serializers.CharField(required=False)
    state = serializers.ChoiceField(Drive.State.values, required=False)


class DriveChangeSerializer(Shape):
    weight = serializers.FloatField(min_value=0, max_value=MOST_WEIGHT, required=False)
    group = serializers.CharField(required=False)


class RemovalQuery(Shape):
    force = serializers.BooleanField(default=False, help_text="Also if fenced or its node is down.")


@route("cluster/status")
class ClusterStatusView(ApiView):
    @extend_schema(responses=OpenApiTypes.OBJECT)
    def get(self, request: Request) -> Response:
        """Fault tolerance, capacity and health, as in `objstore cluster status --json`."""
        return Response(status())


@route("nodes")
class NodeListView(ApiView):
    @extend_schema(parameters=[PageQuery], responses=page_of(NodeSerializer))
    def get(self, request: Request) -> Response:
        """List storage nodes."""
        return paginate(_NODES, NodeSerializer, self.query(PageQuery), "name")


@route("nodes/<str:node>")
class NodeView(ApiView):
    @extend_schema(responses=NodeSerializer)
    def get(self, request: Request, node: str) -> Response:
        """Describe the node of this name."""
        return Response(NodeSerializer(_NODES.get(name=node)).data)


@route("drives")
class DriveListView(ApiView):
    @extend_schema(parameters=[DriveQuery], responses=page_of(DriveSerializer))
    def get(self, request: Request) -> Response:
        """List drives."""
        query = self.query(DriveQuery)
        rows = filtered(_DRIVES, query, node="node__name", state="state", group="group")
        return paginate(rows, DriveSerializer, query)


@route("drives/<int:drive_id>")
class DriveView(ApiView):
    @extend_schema(responses=DriveSerializer)
    def get(self, request: Request, drive_id: int) -> Response:
        """Describe a drive."""
        return Response(drive_line(_DRIVES.get(pk=drive_id)))

    @extend_schema(request=DriveChangeSerializer, responses=DriveSerializer)
    def patch(self, request: Request, drive_id: int) -> Response:
        """Set the drive's weight or group."""
        given, drive = self.body(DriveChangeSerializer), _DRIVES.get(pk=drive_id)
        if "group" in given:
            drives.set_group(drive, given["group"], actor=self.identity.actor)
        if "weight" in given:
            drives.set_weight(drive, given["weight"], actor=self.identity.actor)
        return self.get(request, drive_id)

    @extend_schema(parameters=[RemovalQuery], responses={204: None})
    def delete(self, request: Request, drive_id: int) -> Response:
        """Permanently remove a drive that is gone."""
        force = self.query(RemovalQuery)["force"]
        drives.remove(_DRIVES.get(pk=drive_id), force=force, actor=self.identity.actor)
        return Response(status=204)


@route("drives/<int:drive_id>/clear-fence")
class DriveFenceView(ApiView):
    @extend_schema(request=None, responses=DriveSerializer)
    def post(self, request: Request, drive_id: int) -> Response:
        """Make a fenced drive writable again."""
        drives.clear_fence(_DRIVES.get(pk=drive_id), actor=self.identity.actor)
        return Response(drive_line(_DRIVES.get(pk=drive_id)))
