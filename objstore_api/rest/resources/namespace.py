"""The namespace: its cells, and where each bucket is."""

from __future__ import annotations

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from buckets.models import NamespaceEntry
from objects.services import buckets
from objstore_api.rest.pagination import PageQuery, filtered, page_of, paginate
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape, Text
from objstore_api.rest.views import ApiView, DataView, call
from objstore_features.namespace import membership, notices, placing, status
from objstore_features.namespace.directory import cells, promotion, propagation
from objstore_features.namespace.failover import service
from objstore_features.namespace.models import Mirror


class CellSerializer(Shape):
    name = serializers.CharField()
    region = serializers.CharField()
    state = serializers.ChoiceField(["up", "down", "unknown"])
    is_directory = serializers.BooleanField()
    buckets = serializers.IntegerField()
    fill = serializers.FloatField(allow_null=True, help_text="Of drives or database, from 0 to 1.")
    versions = serializers.IntegerField(allow_null=True)
    bytes = serializers.IntegerField(allow_null=True)
    standby_lag_s = serializers.FloatField(allow_null=True, help_text="Of its slowest standby.")
    failing_mirrors = serializers.IntegerField(allow_null=True)
    accepts_buckets = serializers.BooleanField()
    default_standby = serializers.CharField(allow_null=True)
    addresses = serializers.ListField(child=serializers.CharField())
    last_seen = serializers.DateTimeField(allow_null=True)


class LeaseSiteSerializer(Shape):
    name = serializers.CharField(help_text="A cell, or `_witness`.")
    address = serializers.CharField()
    is_up = serializers.BooleanField(help_text="Whether it answered this cell's last test.")


class AutoFailoverSerializer(Shape):
    state = serializers.CharField(help_text="`off`, `starting` or `on`.")
    max_lag_s = serializers.IntegerField(allow_null=True)
    sites = LeaseSiteSerializer(many=True)


class AutoFailoverChangeSerializer(Shape):
    is_on = serializers.BooleanField(required=False)
    witness = serializers.CharField(max_length=300, required=False, help_text="Its HOST[:PORT].")
    max_lag_s = serializers.IntegerField(required=False)


class AutoFailoverChangedSerializer(AutoFailoverSerializer):
    witness_token = serializers.CharField(allow_null=True, help_text="For `objstore witness`.")


class NamespaceSerializer(Shape):
    id = serializers.UUIDField()
    cell = serializers.CharField(help_text="The cell that answers.")
    directory = serializers.CharField()
    term = serializers.IntegerField()
    directory_silent_s = serializers.FloatField()
    cells = CellSerializer(many=True)
    auto_failover = AutoFailoverSerializer()
    problems = serializers.ListField(child=serializers.CharField())


class CellChangeSerializer(Shape):
    addresses = serializers.ListField(child=serializers.CharField(max_length=300), required=False)
    accepts_buckets = serializers.BooleanField(required=False)
    default_standby = serializers.CharField(
        max_length=40, required=False, help_text="A cell, `auto` or `none`."
    )


class PromotionSerializer(Shape):
    directory = serializers.CharField()
    former_directory = serializers.CharField()
    is_handed_over = serializers.BooleanField(help_text="False if the former one did not answer.")
    cells_behind = serializers.ListField(child=serializers.CharField())


class FailoverRequestSerializer(Shape):
    buckets = serializers.ListField(
        child=Text(max_length=63), min_length=1, max_length=1000, required=False
    )
    include_incomplete = serializers.BooleanField(default=False)
    dry_run = serializers.BooleanField(default=False)


class IncompleteCopySerializer(Shape):
    bucket = serializers.CharField()
    cell = serializers.CharField()
    reason = serializers.CharField()


class FailoverSerializer(Shape):
    buckets = serializers.IntegerField()
    without_standby = serializers.IntegerField(help_text="Buckets that stay in the cell.")
    examples = serializers.ListField(child=serializers.CharField(), help_text="Some of those.")
    incomplete = IncompleteCopySerializer(many=True, help_text="They stay unless included.")
    max_lag_s = serializers.FloatField(
        allow_null=True, help_text="The oldest write that an opened copy may lack, if known."
    )
    cells_behind = serializers.ListField(child=serializers.CharField())


class FailbackSerializer(Shape):
    bucket = serializers.CharField()
    state = serializers.ChoiceField(["moving", "failed"])
    error = serializers.CharField()


class MirrorSerializer(Shape):
    cell = serializers.CharField()
    purpose = serializers.ChoiceField(Mirror.Purpose.values)
    state = serializers.ChoiceField(Mirror.State.values)
    sent_items = serializers.IntegerField()
    pending_items = serializers.IntegerField()
    pending_bytes = serializers.IntegerField()
    lag_s = serializers.FloatField()
    last_error = serializers.CharField()


class PlacementSerializer(Shape):
    cell = serializers.CharField(help_text="The bucket's home.")
    region = serializers.CharField()
    standby = serializers.CharField(allow_null=True, help_text="Null until its copy is complete.")
    failed_over_from = serializers.CharField(allow_null=True)
    mirrors = MirrorSerializer(many=True, help_text="Only operators see these.")


class HomeSerializer(Shape):
    name = serializers.CharField()
    tenant = serializers.CharField(source="tenant.name")
    cell = serializers.CharField()
    region = serializers.CharField()
    standby = serializers.CharField()
    failed_from = serializers.CharField()


class HomeQuery(PageQuery):
    cell = serializers.CharField(required=False)
    prefix = Text(required=False, allow_blank=True)


class StandbySerializer(Shape):
    cell = serializers.CharField(max_length=40)
    ignore_ties = serializers.BooleanField(default=False)


class MoveSerializer(Shape):
    cell = serializers.CharField(max_length=40)
    ignore_ties = serializers.BooleanField(default=False)


@route("namespace")
class NamespaceView(ApiView):
    @extend_schema(summary="Describe the namespace and its cells", responses=NamespaceSerializer)
    def get(self, request: Request) -> Response:
        """The cells, with their health and fill, as this cell knows them."""
        return Response(NamespaceSerializer(status.describe()).data)


@route("namespace/promote")
class NamespacePromoteView(ApiView):
    @extend_schema(request=None, responses=PromotionSerializer)
    def post(self, request: Request) -> Response:
        """Move the directory to the cell that receives this request."""
        self.body(Shape)
        return Response(promotion.promote(self.identity.actor))


@route("namespace/auto-failover")
class AutoFailoverView(ApiView):
    @extend_schema(
        summary="Turn automatic failover on or off",
        request=AutoFailoverChangeSerializer,
        responses=AutoFailoverChangedSerializer,
    )
    def patch(self, request: Request) -> Response:
        """It needs three cells, or two and a witness, and is `starting` until they all answer."""
        given = self.body(AutoFailoverChangeSerializer)
        token, behind = service.change(
            given.get("is_on"), given.get("witness"), given.get("max_lag_s"), self.identity.actor
        )
        headers = {propagation.BEHIND_HEADER: ", ".join(behind)} if behind else None
        return Response(service.describe() | {"witness_token": token}, headers=headers)


@route("namespace/notices")
class NoticesView(ApiView):
    @extend_schema(summary="Dismiss this cell's notices", responses={204: None})
    def delete(self, request: Request) -> Response:
        """Those of conflicts and failovers. The audit log keeps them."""
        membership.require()
        notices.dismiss(self.identity.actor)
        return Response(status=204)


@route("namespace/rotate-secret")
class RotateSecretView(ApiView):
    @extend_schema(summary="Rotate the cells' secret", request=None, responses={204: None})
    def post(self, request: Request) -> Response:
        """It ends console sessions, and the presigned URLs of tokens and console users."""
        self.body(Shape)
        cells.rotate_secret(self.identity.actor)
        return Response(status=204)


@route("namespace/buckets")
class NamespaceBucketListView(ApiView):
    @extend_schema(
        summary="List the buckets of all cells",
        parameters=[HomeQuery],
        responses=page_of(HomeSerializer),
    )
    def get(self, request: Request) -> Response:
        """The home of each bucket, for all tenants."""
        membership.require()
        query = self.query(HomeQuery)
        rows = NamespaceEntry.objects.exclude(state=NamespaceEntry.State.CREATING).select_related(
            "tenant"
        )
        return paginate(
            filtered(rows, query, cell="cell", prefix="name__startswith"),
            HomeSerializer,
            query,
            "name",
        )


@route("namespace/cells/<str:cell>")
class CellView(ApiView):
    @extend_schema(request=CellChangeSerializer, responses=NamespaceSerializer)
    def patch(self, request: Request, cell: str) -> Response:
        """Change a cell's addresses, or what it does with new buckets."""
        behind = cells.change(cell, self.body(CellChangeSerializer), self.identity.actor)
        headers = {propagation.BEHIND_HEADER: ", ".join(behind)} if behind else None
        return Response(NamespaceSerializer(status.describe()).data, headers=headers)


@route("namespace/cells/<str:cell>/failover")
class CellFailoverView(ApiView):
    @extend_schema(
        summary="Fail over a cell's buckets",
        request=FailoverRequestSerializer,
        responses=FailoverSerializer,
    )
    def post(self, request: Request, cell: str) -> Response:
        """Make the standbys of the cell's buckets their homes."""
        given = self.body(FailoverRequestSerializer)
        return Response(placing.fail_over(cell, self.identity.actor, **given))


@route("namespace/cells/<str:cell>/failback")
class CellFailbackView(ApiView):
    @extend_schema(
        summary="Fail back a cell's buckets", request=None, responses=page_of(FailbackSerializer)
    )
    def post(self, request: Request, cell: str) -> Response:
        """Start moving back the buckets that failed over from the cell."""
        self.body(Shape)
        return Response(
            {"results": placing.fail_back(cell, self.identity.actor), "next_cursor": None}
        )


@route("buckets/<str:bucket>/placement")
class BucketPlacementView(DataView):
    @extend_schema(summary="Show which cells hold a bucket", responses=PlacementSerializer)
    def get(self, request: Request, bucket: str) -> Response:
        """The home and the standby of a bucket that the caller may list."""
        call(buckets.get, self.requester, bucket)
        found = status.of_bucket(bucket)
        return Response(
            PlacementSerializer(
                found if self.identity.is_operator else found | {"mirrors": []}
            ).data
        )


@route("buckets/<str:bucket>/standby")
class BucketStandbyView(ApiView):
    @extend_schema(request=StandbySerializer, responses=PlacementSerializer)
    def put(self, request: Request, bucket: str) -> Response:
        """Keep a copy of a versioned bucket in another cell."""
        given = self.body(StandbySerializer)
        placing.set_standby(bucket, given["cell"], self.identity.actor, given["ignore_ties"])
        return Response(PlacementSerializer(status.of_bucket(bucket)).data)

    @extend_schema(responses={204: None})
    def delete(self, request: Request, bucket: str) -> Response:
        """Remove the standby and its copy."""
        placing.set_standby(bucket, None, self.identity.actor)
        return Response(status=204)


@route("buckets/<str:bucket>/move")
class BucketMoveView(ApiView):
    @extend_schema(request=MoveSerializer, responses={202: PlacementSerializer})
    def post(self, request: Request, bucket: str) -> Response:
        """Start moving the bucket to another cell. Follow it under `placement`."""
        given = self.body(MoveSerializer)
        placing.move_bucket(bucket, given["cell"], self.identity.actor, given["ignore_ties"])
        return Response(PlacementSerializer(status.of_bucket(bucket)).data, status=202)

    @extend_schema(responses={204: None})
    def delete(self, request: Request, bucket: str) -> Response:
        """Cancel a move that has not switched yet."""
        placing.cancel_move(bucket, self.identity.actor)
        return Response(status=204)
