"""Database backups, their destination and their schedule."""

from __future__ import annotations

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objects.tiers.backends.opening import BACKENDS
from objstore_api.rest.integrations import (
    ConnectionResultSerializer,
    OptionChangesSerializer,
    StorageOptionsSerializer,
)
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape, Text
from objstore_api.rest.views import ApiView
from objstore_core.django_helpers.commands import TEN_YEARS_S
from objstore_features.backup import control


class BackupSerializer(Shape):
    id = Text()
    state = Text(help_text="verified, untested, failed or incomplete.")
    finished = serializers.DateTimeField(help_text="The earliest time that it restores to.")
    restorable_until = serializers.DateTimeField(allow_null=True)
    stored_bytes = serializers.IntegerField()


class BackupOverviewSerializer(Shape):
    state = Text(help_text="off, unavailable, pending, ok or overdue.")
    message = Text()
    last_verified = serializers.DateTimeField(allow_null=True)
    wal_lag_s = serializers.FloatField(allow_null=True)
    wal_unavailable = Text(allow_blank=True, help_text="Why no WAL is archived.")
    degraded_files = serializers.IntegerField()
    failures = serializers.ListField(child=Text(), source="errors")
    last_destination = Text(allow_blank=True, help_text="Where a worker last began a backup.")
    is_requested = serializers.BooleanField(help_text="A requested backup is queued or running.")
    backups = BackupSerializer(many=True)


class BackupDestinationSerializer(StorageOptionsSerializer):
    backend = Text(help_text="drives, or a storage backend.")
    description = Text()
    origin = Text(help_text="default, saved, or host if the console was started with it.")
    error = Text(allow_blank=True, help_text="Why the options cannot be read.")


class BackupDestinationChangeSerializer(OptionChangesSerializer):
    backend = serializers.ChoiceField(list(BACKENDS))


class BackupTrialSerializer(OptionChangesSerializer):
    backend = serializers.ChoiceField(
        list(BACKENDS), required=False, help_text="Default: test the present destination."
    )


class BackupScheduleChangeSerializer(Shape):
    enabled = serializers.BooleanField(required=False, allow_null=True)
    interval_s = serializers.IntegerField(
        required=False, allow_null=True, min_value=60, max_value=TEN_YEARS_S
    )
    keep_s = serializers.IntegerField(
        required=False, allow_null=True, min_value=0, max_value=TEN_YEARS_S
    )
    keep_at_most = serializers.IntegerField(
        required=False, allow_null=True, min_value=1, max_value=1000
    )


class BackupScheduleSerializer(Shape):
    enabled = serializers.BooleanField()
    interval_s = serializers.FloatField()
    keep_s = serializers.FloatField()
    keep_at_most = serializers.IntegerField()
    set_on_host = serializers.ListField(
        child=Text(), help_text="The fields that the console was started with, and cannot change."
    )


@route("backups")
class BackupListView(ApiView):
    @extend_schema(summary="List database backups", responses=BackupOverviewSerializer)
    def get(self, request: Request) -> Response:
        """The state of backups, and those that the destination listed last."""
        return Response(BackupOverviewSerializer(control.overview()).data)

    @extend_schema(summary="Back up the database now", request=None, responses={202: None})
    def post(self, request: Request) -> Response:
        """A worker takes a base backup, tests it and expires old ones."""
        self.body(Shape)
        control.request_backup(actor=self.identity.actor)
        return Response(status=202)


@route("backups/destination")
class BackupDestinationView(ApiView):
    @extend_schema(summary="Describe the backup destination", responses=BackupDestinationSerializer)
    def get(self, request: Request) -> Response:
        """The destination that the console's host uses, without its secrets."""
        return Response(control.describe_destination())

    @extend_schema(
        summary="Change the backup destination",
        request=BackupDestinationChangeSerializer,
        responses=BackupDestinationSerializer,
    )
    def put(self, request: Request) -> Response:
        """Test it, then save it for all hosts that were not started with one of their own."""
        given = self.body(BackupDestinationChangeSerializer)
        changes = given.get("option_changes", {})
        control.set_destination(given["backend"], changes, actor=self.identity.actor)
        return Response(control.describe_destination())

    @extend_schema(summary="Remove the backup destination", responses={204: None})
    def delete(self, request: Request) -> Response:
        """New backups go to the drives. Existing ones stay where they are."""
        control.remove_destination(actor=self.identity.actor)
        return Response(status=204)


@route("backups/schedule")
class BackupScheduleView(ApiView):
    @extend_schema(summary="Describe the backup schedule", responses=BackupScheduleSerializer)
    def get(self, request: Request) -> Response:
        """The schedule and retention that the console's host uses."""
        return Response(control.describe_schedule())

    @extend_schema(
        summary="Change the backup schedule",
        request=BackupScheduleChangeSerializer,
        responses=BackupScheduleSerializer,
    )
    def patch(self, request: Request) -> Response:
        """Null restores a default. A shorter retention deletes the backups that fall outside it."""
        control.set_schedule(self.body(BackupScheduleChangeSerializer), actor=self.identity.actor)
        return Response(control.describe_schedule())


@route("connection-tests/backups")
class BackupTrialView(ApiView):
    @extend_schema(
        summary="Test a backup destination",
        request=BackupTrialSerializer,
        responses=ConnectionResultSerializer,
    )
    def post(self, request: Request) -> Response:
        """Write, read, list and delete a small file from the console's host. Nothing is saved."""
        given = self.body(BackupTrialSerializer)
        detail = control.test_destination(given.get("backend"), given.get("option_changes", {}))
        return Response({"detail": detail})
