"""Remotes, and imports from them."""

from __future__ import annotations

import base64
from uuid import UUID

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objstore_api.rest.configuration import Json
from objstore_api.rest.integrations import (
    ConnectionResultSerializer,
    DependentsSerializer,
    TrialSerializer,
    dependents_response,
)
from objstore_api.rest.pagination import PageQuery, page_of, paginate
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape
from objstore_api.rest.views import ApiView
from objstore_features.importing import source
from objstore_features.importing.status import STATES, status
from objstore_features.namespace.importing import start
from objstore_features.replication.models import Import, Remote
from objstore_features.replication.peers import remotes


class RemoteConnectionSerializer(Shape):
    endpoint = serializers.CharField(required=False, max_length=512)
    access_key = serializers.CharField(required=False)
    secret_key = serializers.CharField(required=False, write_only=True, max_length=4096)
    region = serializers.SlugField(required=False, max_length=63)


class RemoteTrialSerializer(TrialSerializer, RemoteConnectionSerializer):
    pass


class RemoteBucketsSerializer(Shape):
    buckets = serializers.ListField(child=serializers.CharField())


class RemoteChangeSerializer(RemoteConnectionSerializer):
    tenant = serializers.CharField(
        required=False, allow_null=True, help_text="Default: all tenants."
    )
    all_tenants = serializers.BooleanField(
        required=False, write_only=True, help_text="Remove the limit to one tenant."
    )
    bandwidth = serializers.IntegerField(required=False, min_value=0, help_text="Bytes per second.")


class RemoteSerializer(RemoteChangeSerializer):
    name = serializers.CharField(max_length=64)
    is_objstore = serializers.BooleanField(read_only=True)
    warning = serializers.CharField(
        read_only=True, required=False, help_text="When a remote for all tenants is saved."
    )

    def to_representation(self, instance: Remote) -> Json:
        return remotes.describe(instance)


class ImportSourceSerializer(Shape):
    remote = serializers.CharField()
    buckets = serializers.ListField(child=serializers.CharField(), default=list, max_length=1000)
    tenant = serializers.CharField(default=None, allow_null=True)


class NewImportSerializer(ImportSourceSerializer):
    dry_run = serializers.BooleanField(default=False, help_text="Only report; change nothing.")
    follow = serializers.BooleanField(default=False, help_text="Keep up with the source.")
    finish = serializers.BooleanField(default=False, help_text="End `follow` with a last pass.")
    identities = serializers.BooleanField(
        default=False, help_text="Also MinIO's users, groups, policies and service accounts."
    )
    identities_file = serializers.CharField(
        required=False,
        write_only=True,
        help_text="`mc admin cluster iam export`'s file, in Base64.",
    )

    def validate_identities_file(self, text: str) -> bytes:
        try:
            return base64.b64decode("".join(text.split()), validate=True)
        except ValueError:
            raise serializers.ValidationError("This is not Base64.") from None


class ImportSerializer(ImportSourceSerializer):
    mode = serializers.CharField(help_text="copy, dry_run or follow")
    state = serializers.CharField(help_text=", ".join(STATES))
    job_id = serializers.UUIDField(allow_null=True, help_text="Pause or cancel it under `jobs`.")
    last_error = serializers.CharField(allow_blank=True, help_text="Why the job waits or failed.")
    all_buckets = serializers.BooleanField()
    identities_source = serializers.CharField(allow_null=True, help_text="api or file")
    pending_bytes = serializers.IntegerField(help_text="Listed, and not yet copied.")
    plan = serializers.ListField(child=serializers.DictField(), help_text="Of a dry run.")
    synced_at = serializers.DateTimeField(
        allow_null=True, help_text="Start of the last whole pass."
    )
    behind_s = serializers.FloatField(allow_null=True)
    finish_requested = serializers.DateTimeField(allow_null=True)
    is_data_complete = serializers.BooleanField(
        allow_null=True, help_text="Once finished: no finding is about an object or a whole bucket."
    )
    identities = serializers.DictField(
        child=serializers.IntegerField(), allow_null=True, help_text="How many of each kind came."
    )
    id = serializers.UUIDField()
    copied_versions = serializers.IntegerField()
    copied_bytes = serializers.IntegerField()
    compared = serializers.IntegerField()
    problems = serializers.DictField(child=serializers.IntegerField())
    findings = serializers.ListField(child=serializers.DictField(), help_text="The first 1,000.")
    created = serializers.DateTimeField()
    finished = serializers.DateTimeField(allow_null=True)

    def to_representation(self, instance: Import) -> Json:
        return status(instance)


def _saved(remote: Remote) -> Json:
    warning = remotes.sharing_warning(remote)
    return remotes.describe(remote) | ({"warning": warning} if warning else {})


@route("remotes")
class RemoteListView(ApiView):
    @extend_schema(parameters=[PageQuery], responses=page_of(RemoteSerializer))
    def get(self, request: Request) -> Response:
        """List remotes."""
        return paginate(Remote.objects.all(), RemoteSerializer, self.query(PageQuery), "name")

    @extend_schema(request=RemoteSerializer, responses={201: RemoteSerializer})
    def post(self, request: Request) -> Response:
        """Register a remote, after testing the connection."""
        remote = remotes.add(**self.body(RemoteSerializer), actor=self.identity.actor)
        return Response(_saved(remote), status=201)


@route("remotes/<str:name>")
class RemoteView(ApiView):
    @extend_schema(responses=RemoteSerializer)
    def get(self, request: Request, name: str) -> Response:
        """Describe a remote."""
        return Response(remotes.describe(remotes.find(name)))

    @extend_schema(request=RemoteChangeSerializer, responses=RemoteSerializer)
    def patch(self, request: Request, name: str) -> Response:
        """Change a remote. New connection settings are tested first."""
        given = self.body(RemoteChangeSerializer)
        return Response(
            _saved(remotes.change(remotes.find(name), **given, actor=self.identity.actor))
        )

    @extend_schema(responses={204: None})
    def delete(self, request: Request, name: str) -> Response:
        """Remove a remote that no rule names."""
        remotes.remove(name, actor=self.identity.actor)
        return Response(status=204)


@route("remotes/<str:name>/dependents")
class RemoteDependentsView(ApiView):
    @extend_schema(summary="List what depends on a remote", responses=DependentsSerializer)
    def get(self, request: Request, name: str) -> Response:
        """What its removal would affect, and what prevents that."""
        return dependents_response(remotes.dependents(remotes.find(name)))


@route("connection-tests/remotes")
class RemoteTrialView(ApiView):
    @extend_schema(
        summary="Test a remote's settings",
        request=RemoteTrialSerializer,
        responses=ConnectionResultSerializer,
    )
    def post(self, request: Request) -> Response:
        """Send a signed request from the console's host. Nothing is saved."""
        given = self.body(RemoteTrialSerializer)
        return Response({"detail": remotes.test_settings(**given)})


@route("remotes/<str:name>/buckets")
class RemoteBucketsView(ApiView):
    @extend_schema(summary="List a remote's buckets", responses=RemoteBucketsSerializer)
    def get(self, request: Request, name: str) -> Response:
        """Ask the remote which buckets an import could copy."""
        return Response({"buckets": source.source_buckets(remotes.find(name))})


@route("imports")
class ImportListView(ApiView):
    @extend_schema(
        summary="List imports", parameters=[PageQuery], responses=page_of(ImportSerializer)
    )
    def get(self, request: Request) -> Response:
        """The imports with their progress and report, newest first."""
        return paginate(Import.objects.all(), ImportSerializer, self.query(PageQuery), "-pk")

    @extend_schema(request=NewImportSerializer, responses={202: ImportSerializer})
    def post(self, request: Request) -> Response:
        """Start importing the given buckets of a remote, or all of them."""
        given = self.body(NewImportSerializer)
        run, _ = start(**given, actor=self.identity.actor)
        return Response(status(run), status=202)


@route("imports/<uuid:import_id>")
class ImportView(ApiView):
    @extend_schema(summary="Describe an import", responses=ImportSerializer)
    def get(self, request: Request, import_id: UUID) -> Response:
        """An import's state, progress and report."""
        return Response(status(Import.objects.get(id=import_id)))
