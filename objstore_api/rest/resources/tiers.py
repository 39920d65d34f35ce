"""Storage classes, restoring archived objects, re-encoding buckets and pinning tenants."""

from __future__ import annotations

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from buckets.models import StorageClass
from objects.services.tiers import control, editing, report, restore
from objstore_api.rest.fields import Key
from objstore_api.rest.integrations import (
    ConnectionResultSerializer,
    DependentsSerializer,
    OptionChangesSerializer,
    StorageOptionsSerializer,
    TrialSerializer,
    dependents_response,
)
from objstore_api.rest.pagination import page_of
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape, Text
from objstore_api.rest.views import ApiView, DataView, call
from objstore_core.base.errors import InvalidArgument


class StorageClassSettingsSerializer(Shape):
    storage_policy = serializers.CharField(required=False, allow_blank=True, max_length=64)
    options = serializers.DictField(required=False, write_only=True, help_text="Of the backend.")
    read_through = serializers.BooleanField(required=False)
    immutable = serializers.BooleanField(
        required=False, help_text="The tier protects its data: locked versions need no local copy."
    )


class StorageClassChangeSerializer(StorageClassSettingsSerializer, OptionChangesSerializer):
    accept_missing = serializers.BooleanField(
        required=False, help_text="Take the options although their location lacks data."
    )


class StorageClassSerializer(StorageClassSettingsSerializer):
    name = serializers.CharField(max_length=64)
    backend = serializers.CharField(required=False, allow_blank=True, max_length=200)
    coldness = serializers.IntegerField(required=False)


class StorageClassDetailSerializer(StorageClassSerializer, StorageOptionsSerializer):
    pass


class StorageClassTrialSerializer(TrialSerializer, OptionChangesSerializer):
    backend = serializers.CharField(
        default="", allow_blank=True, max_length=200, help_text="Of a new tier."
    )
    immutable = serializers.BooleanField(required=False, help_text="It may refuse the delete.")


class TierProblemSerializer(Shape):
    kind = Text(help_text="damaged, undeleted, or the job type of a move that failed.")
    tier = Text(allow_null=True)
    bucket = Text(allow_null=True)
    key = Text(allow_null=True)
    version_id = Text()
    since = serializers.DateTimeField(allow_null=True)
    error = Text()


class TierProblemQuery(Shape):
    limit = serializers.IntegerField(default=100, min_value=1, max_value=1000)


class ArchiveRestoreSerializer(Shape):
    key = Key()
    version_id = serializers.CharField(required=False)
    days = serializers.IntegerField(
        allow_null=True, min_value=1, max_value=restore.MAX_DAYS, help_text="null: permanently."
    )


class ReencodeSerializer(Shape):
    storage_policy = serializers.CharField(required=False, max_length=64)


class ReencodeJobSerializer(Shape):
    job_id = serializers.UUIDField()


class TenantPinSerializer(Shape):
    drive_group = serializers.CharField(allow_null=True, max_length=64)


@route("storage-classes")
class StorageClassListView(ApiView):
    @extend_schema(responses=page_of(StorageClassSerializer))
    def get(self, request: Request) -> Response:
        """List all storage classes from hot to cold."""
        results = StorageClassSerializer(control.listing(), many=True).data
        return Response({"results": results, "next_cursor": None})

    @extend_schema(
        summary="Create a storage class",
        request=StorageClassSerializer,
        responses={201: StorageClassSerializer},
    )
    def post(self, request: Request) -> Response:
        """Map a class to a storage policy or a remote backend."""
        row = control.add(**self.body(StorageClassSerializer), actor=self.identity.actor)
        return Response(StorageClassSerializer(row).data, status=201)


@route("storage-classes/<str:name>")
class StorageClassView(ApiView):
    @extend_schema(summary="Describe a storage class", responses=StorageClassDetailSerializer)
    def get(self, request: Request, name: str) -> Response:
        """A registered class, with those of its options that hold no secret."""
        return Response(editing.describe(control.find(name)))

    @extend_schema(request=StorageClassChangeSerializer, responses=StorageClassSerializer)
    def patch(self, request: Request, name: str) -> Response:
        """Change a storage class. `options` replaces all options; `option_changes` edits some."""
        given = self.body(StorageClassChangeSerializer)
        if "option_changes" in given:
            if "options" in given:
                raise InvalidArgument("Give options or option_changes, not both.")
            changes = given.pop("option_changes")
            given["options"] = editing.changed_options(control.find(name), changes)
        row = control.update(name, **given, actor=self.identity.actor)
        return Response(StorageClassSerializer(row).data)

    @extend_schema(responses={204: None})
    def delete(self, request: Request, name: str) -> Response:
        """Remove an unused storage class."""
        control.remove(name, actor=self.identity.actor)
        return Response(status=204)


@route("storage-classes/<str:name>/dependents")
class StorageClassDependentsView(ApiView):
    @extend_schema(summary="List what depends on a storage class", responses=DependentsSerializer)
    def get(self, request: Request, name: str) -> Response:
        """What its removal would affect, and what prevents that."""
        return dependents_response(control.dependents(control.find(name)))


@route("connection-tests/storage-classes")
class StorageClassTrialView(ApiView):
    @extend_schema(
        summary="Test a storage class's settings",
        request=StorageClassTrialSerializer,
        responses=ConnectionResultSerializer,
    )
    def post(self, request: Request) -> Response:
        """Write, read and delete a small file from the console's host. Nothing is saved."""
        given = self.body(StorageClassTrialSerializer)
        name, changes = given["existing"], given.get("option_changes", {})
        row = control.find(name) if name else StorageClass(backend=given["backend"])
        immutable = given.get("immutable", bool(name and row.immutable))
        return Response({"detail": editing.test_settings(row, changes, immutable=immutable)})


@route("tier-problems")
class TierProblemListView(ApiView):
    @extend_schema(
        summary="List problems with remote tiers",
        parameters=[TierProblemQuery],
        responses=page_of(TierProblemSerializer),
    )
    def get(self, request: Request) -> Response:
        """List the first damaged remote copies, failed moves and copies that cannot be deleted."""
        found = report.problems(**self.query(TierProblemQuery))
        results = TierProblemSerializer(found, many=True).data
        return Response({"results": results, "next_cursor": None})


@route("buckets/<str:bucket>/archive/restore")
class ArchiveRestoreView(DataView):
    @extend_schema(
        summary="Restore an archived object",
        request=ArchiveRestoreSerializer,
        responses={200: None, 202: None},
    )
    def post(self, request: Request, bucket: str) -> Response:
        """Make an archived object readable (202), or change when its restore expires (200)."""
        given = self.body(ArchiveRestoreSerializer)
        key, version_id = given["key"], given.get("version_id")
        _, is_new = call(restore.request, self.requester, bucket, key, version_id, given["days"])
        return Response(status=202 if is_new else 200)


@route("buckets/<str:bucket>/reencode")
class ReencodeView(ApiView):
    @extend_schema(
        summary="Re-encode a bucket's objects",
        request=ReencodeSerializer,
        responses={202: ReencodeJobSerializer},
    )
    def post(self, request: Request, bucket: str) -> Response:
        """Rewrite existing versions under the bucket's storage policy, or under a new one."""
        job = control.reencode(bucket, **self.body(ReencodeSerializer), actor=self.identity.actor)
        return Response({"job_id": job.id}, status=202)


@route("tenants/<str:tenant>/drive-group")
class TenantPinView(ApiView):
    @extend_schema(summary="Read a tenant's drive group", responses=TenantPinSerializer)
    def get(self, request: Request, tenant: str) -> Response:
        """The drive group that the tenant is pinned to."""
        row = self.identity.acting_user(tenant).tenant
        return Response({"drive_group": row.drive_group or None})

    @extend_schema(request=TenantPinSerializer, responses=TenantPinSerializer)
    def put(self, request: Request, tenant: str) -> Response:
        """Pin the tenant's new data to a drive group; null unpins it."""
        row = self.identity.acting_user(tenant).tenant
        control.pin(row, self.body(TenantPinSerializer)["drive_group"], actor=self.identity.actor)
        return Response({"drive_group": row.drive_group or None})
