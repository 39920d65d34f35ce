"""Emptying a bucket as a job."""

from __future__ import annotations

from django.urls import reverse
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objects.services.batches import batch_jobs, emptying
from objstore_api.rest.resources.batch import BatchJobSerializer
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape
from objstore_api.rest.views import DataView, call


class BucketContentsSerializer(Shape):
    objects = serializers.IntegerField()
    noncurrent_versions = serializers.IntegerField()
    delete_markers = serializers.IntegerField()
    bytes = serializers.IntegerField(help_text="Of all versions.")
    locked_versions = serializers.IntegerField(
        help_text="Under a legal hold or compliance retention."
    )
    governed_versions = serializers.IntegerField(help_text="Under governance retention only.")
    open_uploads = serializers.IntegerField()
    truncated = serializers.BooleanField(help_text="Counting stopped after a million versions.")


class EmptyBucketSerializer(Shape):
    confirm = serializers.CharField(help_text="The bucket's name.")
    bypass_governance = serializers.BooleanField(
        default=False, help_text="Also delete versions under governance retention."
    )


@route("buckets/<str:bucket>/empty")
class EmptyBucketView(DataView):
    @extend_schema(summary="Preview emptying a bucket", responses=BucketContentsSerializer)
    def get(self, request: Request, bucket: str) -> Response:
        """Count what emptying the bucket would delete, and what object lock would keep."""
        self.query(Shape)
        return Response(
            BucketContentsSerializer(call(emptying.contents, self.requester, bucket)).data
        )

    @extend_schema(
        summary="Empty a bucket", request=EmptyBucketSerializer, responses={202: BatchJobSerializer}
    )
    def post(self, request: Request, bucket: str) -> Response:
        """Start a batch job that permanently deletes all versions, delete markers and open uploads.

        What is written after this request stays. Locked and denied versions count as `failed`.
        """
        self.query(Shape)
        job = batch_jobs.start_emptying(self.requester, bucket, **self.body(EmptyBucketSerializer))
        headers = {"Location": reverse("batch_job", args=[job.id])}
        return Response(BatchJobSerializer(job).data, status=202, headers=headers)
