"""Cluster status, nodes and drives."""

from __future__ import annotations

from dataclasses import asdict
from typing import Any

from drf_spectacular.types import OpenApiTypes
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objects.services.reports import availability
from objstore_api.rest.pagination import (
    PageQuery,
    filtered,
    page_of,
    paginate,
)
from objstore_api.rest.resources.jobs import JobSerializer
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape
from objstore_api.rest.views import ApiView
from objstore_features.backup import status as backup_status
from storage_nodes.cluster import draining, drives, expansion, space
from storage_nodes.cluster.retired import current_nodes
from storage_nodes.cluster.status import drive_line, status
from storage_nodes.maintenance import checks
from storage_nodes.models import MOST_WEIGHT, Drive, Node
from storage_nodes.policy import DEFAULT_GROUP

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
            "trash_bytes",
            "drained_at",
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


class NewDriveSerializer(Shape):
    path = serializers.CharField(max_length=4096, help_text="An empty directory.")
    node = serializers.CharField(required=False)
    group = serializers.CharField(default=DEFAULT_GROUP)


class DrainJobsSerializer(Shape):
    jobs = JobSerializer(many=True)


class RemovalQuery(Shape):
    force = serializers.BooleanField(default=False, help_text="Also if fenced or its node is down.")


class ClusterStatusQuery(Shape):
    scan = serializers.BooleanField(
        default=False, help_text="Scan all segments instead of using the last survey."
    )


@route("cluster/status")
class ClusterStatusView(ApiView):
    @extend_schema(
        summary="Show the cluster's status",
        parameters=[ClusterStatusQuery],
        responses=OpenApiTypes.OBJECT,
    )
    def get(self, request: Request) -> Response:
        """Fault tolerance, capacity and health, as in `objstore cluster status --json`."""
        found = status(scan=self.query(ClusterStatusQuery)["scan"])
        found["service"] = availability.current(found["stored"]).to_dict()
        found["backups"] = asdict(backup_status.current())
        return Response(found)


@route("nodes")
class NodeListView(ApiView):
    @extend_schema(parameters=[PageQuery], responses=page_of(NodeSerializer))
    def get(self, request: Request) -> Response:
        """List storage nodes, except those of removed hosts."""
        nodes = current_nodes().select_related("zone")
        return paginate(nodes, NodeSerializer, self.query(PageQuery), "name")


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

    @extend_schema(request=NewDriveSerializer, responses={201: DriveSerializer})
    def post(self, request: Request) -> Response:
        """Add a drive to a node on the console's own host."""
        given = self.body(NewDriveSerializer)
        drive = expansion.add_drive(
            given["path"],
            node_name=given.get("node"),
            group=given["group"],
            actor=self.identity.actor,
        )
        return Response(drive_line(_DRIVES.get(pk=drive.pk)), status=201)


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
        """Permanently remove a drive that is drained or gone."""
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


@route("drives/<int:drive_id>/drain")
class DriveDrainView(ApiView):
    @extend_schema(summary="Drain a drive", request=None, responses={202: JobSerializer})
    def post(self, request: Request, drive_id: int) -> Response:
        """Move all data off the drive."""
        [job] = draining.start([_DRIVES.get(pk=drive_id)], actor=self.identity.actor)
        return Response(JobSerializer(job).data, status=202)

    @extend_schema(summary="Stop draining a drive", responses={204: None})
    def delete(self, request: Request, drive_id: int) -> Response:
        """Put the drive back into service."""
        draining.stop([_DRIVES.get(pk=drive_id)], actor=self.identity.actor)
        return Response(status=204)


@route("nodes/<str:node>/drain")
class NodeDrainView(ApiView):
    @extend_schema(summary="Drain a node", request=None, responses={202: DrainJobsSerializer})
    def post(self, request: Request, node: str) -> Response:
        """Move all data off the node's drives."""
        jobs = draining.start(draining.drives_of(_NODES.get(name=node)), actor=self.identity.actor)
        return Response({"jobs": [JobSerializer(job).data for job in jobs]}, status=202)

    @extend_schema(summary="Stop draining a node", responses={204: None})
    def delete(self, request: Request, node: str) -> Response:
        """Put the node's drives back into service."""
        draining.stop(draining.drives_of(_NODES.get(name=node)), actor=self.identity.actor)
        return Response(status=204)


@route("drives/<int:drive_id>/scrub")
class DriveScrubView(ApiView):
    @extend_schema(summary="Scrub a drive", request=None, responses={202: JobSerializer})
    def post(self, request: Request, drive_id: int) -> Response:
        """Verify the segments that have a shard on the drive."""
        job = checks.request(f"drive:{_DRIVES.get(pk=drive_id).pk}", actor=self.identity.actor)
        return Response(JobSerializer(job).data, status=202)


@route("cluster/reclaim")
class ClusterReclaimView(ApiView):
    @extend_schema(request=None, responses={202: JobSerializer})
    def post(self, request: Request) -> Response:
        """Free all reclaimable space and empty the trash."""
        return Response(JobSerializer(space.reclaim(actor=self.identity.actor)).data, status=202)
