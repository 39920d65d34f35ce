"""Operations on many objects: a list of them at once, or a whole prefix as a job."""

from __future__ import annotations

from dataclasses import asdict
from typing import Any
from uuid import UUID

from django.urls import reverse
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objects.services.batches import batch, batch_jobs, batch_prefix, emptying
from objects.services.batches.batch_plan import OPERATIONS, Item
from objstore_api.rest.fields import AnyCaseChoice, Instant, Key
from objstore_api.rest.pagination import Page, decode_cursor, encode_cursor
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape, Text
from objstore_api.rest.views import DataView, call


class BatchItemSerializer(Shape):
    bucket = serializers.CharField(max_length=63)
    key = Text()
    version_id = serializers.CharField(required=False, allow_null=True)
    dest_bucket = serializers.CharField(max_length=63, required=False, allow_null=True)
    dest_key = Text(required=False, allow_null=True)


class OverwriteSerializer(Shape):
    overwrite = serializers.BooleanField(
        required=False, help_text="If false, a copy or move fails where its destination exists."
    )
    dest_unmodified_since = Instant(
        required=False,
        allow_null=True,
        help_text="Replace no object that was written in a later second.",
    )


class GuardedBatchItemSerializer(BatchItemSerializer, OverwriteSerializer):
    dest_etag = serializers.CharField(
        required=False, help_text="Replace only an object with this ETag."
    )


class BatchOptionsSerializer(Shape):
    concurrency = serializers.IntegerField(
        min_value=1, max_value=batch.MAX_CONCURRENCY, default=batch.DEFAULT_CONCURRENCY
    )
    dry_run = serializers.BooleanField(default=False)
    atomic = serializers.BooleanField(default=False)


class PrefixOperationSerializer(OverwriteSerializer):
    operation = AnyCaseChoice(OPERATIONS)
    bucket = serializers.CharField(max_length=63, required=False)
    prefix = Key(required=False, allow_blank=True, help_text="Empty for the whole bucket.")
    dest_bucket = serializers.CharField(max_length=63, required=False, allow_null=True)
    dest_prefix = Key(required=False, allow_blank=True, allow_null=True)
    at = Instant(required=False, allow_null=True, help_text="The time to restore the prefix to.")


class BatchSerializer(PrefixOperationSerializer):
    """Give either `operations`, or `bucket` and `prefix`."""

    operations = serializers.ListField(
        child=GuardedBatchItemSerializer(), min_length=1, max_length=batch.MAX_ITEMS, required=False
    )
    options = BatchOptionsSerializer(required=False)
    cursor = serializers.CharField(required=False, help_text="Continues the dry run of a prefix.")

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        options = attrs.setdefault("options", BatchOptionsSerializer().to_internal_value({}))
        if "operations" in attrs:
            extra = attrs.keys() - {"operation", "operations", "options"}
            errors = dict.fromkeys(sorted(extra), "Not allowed together with operations.")
        elif not attrs.keys() >= {"bucket", "prefix"}:
            errors = {"operations": "Give either operations, or bucket and prefix."}
        elif options["atomic"]:
            errors = {"options.atomic": "An operation on a prefix cannot be atomic."}
        elif "cursor" in attrs and not options["dry_run"]:
            errors = {"cursor": "Only a dry run has pages."}
        else:
            errors = {}
        if errors:
            raise serializers.ValidationError(errors)
        return attrs


class ItemErrorSerializer(Shape):
    code = serializers.CharField()
    detail = serializers.CharField()


class BatchResultSerializer(BatchItemSerializer):
    operation = serializers.ChoiceField(OPERATIONS)
    status = serializers.ChoiceField(batch.STATUSES)
    new_version_id = serializers.CharField(allow_null=True)
    error = ItemErrorSerializer(allow_null=True)


class BatchReportSerializer(Page):
    dry_run = serializers.BooleanField()
    total = serializers.IntegerField()
    succeeded = serializers.IntegerField(help_text="In a dry run, those that would succeed.")
    failed = serializers.IntegerField(help_text="Includes aborted items.")
    results = BatchResultSerializer(many=True)


class KeyErrorSerializer(ItemErrorSerializer):
    key = Text()


class BatchJobWorkSerializer(PrefixOperationSerializer):
    operation = AnyCaseChoice((*OPERATIONS, emptying.OPERATION))


class BatchJobSerializer(Shape):
    id = serializers.UUIDField()
    state = serializers.ChoiceField(["queued", "running", "paused", "done", "failed", "cancelled"])
    request = BatchJobWorkSerializer(source="work")
    succeeded = serializers.IntegerField(source="tally.succeeded")
    failed = serializers.IntegerField(source="tally.failed")
    failures = KeyErrorSerializer(many=True, source="tally.errors", help_text="The first 100.")
    last_error = serializers.CharField(help_text="Why the whole job failed.")


@route("batch", alias=True)
class BatchView(DataView):
    @extend_schema(
        request=BatchSerializer, responses={200: BatchReportSerializer, 202: BatchJobSerializer}
    )
    def post(self, request: Request) -> Response:
        """Delete, copy, move or restore objects. Check `failed`: item errors also return 200."""
        self.query(Shape)
        given = self.body(BatchSerializer)
        options = given.pop("options")
        if "operations" in given:
            items = [Item(given["operation"], **item) for item in given["operations"]]
            return _report(call(batch.run, self.requester, items, **options), options["dry_run"])
        (after,) = decode_cursor(given.pop("cursor", ""))
        work = batch_prefix.PrefixOperation(**given)
        if options["dry_run"]:
            page = call(batch_prefix.run_page, self.requester, work, dry_run=True, after=after)
            return _report(page.results, dry_run=True, after=page.next)
        job = batch_jobs.start(self.requester, work, options["concurrency"])
        headers = {"Location": reverse("batch_job", args=[job.id])}
        return Response(BatchJobSerializer(job).data, status=202, headers=headers)


@route("batch/<uuid:batch_id>", alias=True)
class BatchJobView(DataView):
    @extend_schema(summary="Show the progress of a batch job", responses=BatchJobSerializer)
    def get(self, request: Request, batch_id: UUID) -> Response:
        """Show the progress of a job that this token or log-in started."""
        return Response(BatchJobSerializer(batch_jobs.status(self.requester, batch_id)).data)

    @extend_schema(responses={200: BatchJobSerializer})
    def delete(self, request: Request, batch_id: UUID) -> Response:
        """Cancel a batch job. What it has done stays done."""
        return Response(BatchJobSerializer(batch_jobs.cancel(self.requester, batch_id)).data)


def _report(results: list[batch.Result], dry_run: bool, after: str | None = None) -> Response:
    failed = sum(result.status in ("failed", "aborted") for result in results)
    report = {
        "dry_run": dry_run,
        "total": len(results),
        "succeeded": len(results) - failed,
        "failed": failed,
        "results": [
            asdict(one.item)
            | {"status": one.status, "new_version_id": one.new_version_id, "error": one.problem}
            for one in results
        ],
        "next_cursor": after and encode_cursor(after),
    }
    return Response(BatchReportSerializer(report).data)
