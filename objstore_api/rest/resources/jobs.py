"""Background jobs and their types."""

from __future__ import annotations

import math
from typing import Any
from uuid import UUID

from django.db import transaction
from drf_spectacular.utils import OpenApiParameter, extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objstore_api.rest.pagination import (
    PageQuery,
    filtered,
    page_of,
    paginate,
)
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape
from objstore_api.rest.views import ApiView
from objstore_core.base.errors import NoSuchEntity, OperationAborted
from objstore_core.django_helpers.commands import TEN_YEARS_S
from objstore_core.jobs import control, passes, queries
from objstore_core.jobs.catalogue import FAMILIES
from objstore_core.jobs.models import OUTCOMES, STATES, Job, JobDone, JobFamily

_ACTIONS = {
    one.__name__: one for one in (control.pause, control.resume, control.cancel, control.retry)
}


class JobSerializer(serializers.ModelSerializer[Job | JobDone]):
    type = serializers.CharField(source="family")
    state = serializers.SerializerMethodField()
    finished = serializers.DateTimeField(allow_null=True)
    eta_s = serializers.IntegerField(allow_null=True)

    class Meta:
        model = Job
        fields = (
            "id",
            "type",
            "subject",
            "state",
            "done",
            "total",
            "rate_per_s",
            "eta_s",
            "attempts",
            "last_error",
            "run_at",
            "created",
            "finished",
        )

    def get_state(self, job: Job | JobDone) -> str:
        return job.outcome if isinstance(job, JobDone) else job.state


class JobQuery(PageQuery):
    type = serializers.ChoiceField(sorted(FAMILIES), required=False)
    state = serializers.ChoiceField(sorted({*STATES, *OUTCOMES}), required=False)
    finished = serializers.BooleanField(default=False, help_text="List finished jobs instead.")


class JobTypeChangeSerializer(Shape):
    paused = serializers.BooleanField(required=False)
    interval_s = serializers.IntegerField(
        required=False, allow_null=True, min_value=1, max_value=TEN_YEARS_S
    )
    steps_per_s = serializers.FloatField(
        required=False, allow_null=True, min_value=0.001, max_value=1e9
    )

    def validate_steps_per_s(self, value: float | None) -> float | None:
        if value is not None and math.isnan(value):
            raise serializers.ValidationError("A valid number is required.")
        return value


class JobTypeSerializer(JobTypeChangeSerializer):
    name = serializers.CharField()
    description = serializers.CharField()
    backlog = serializers.DictField(child=serializers.IntegerField(), help_text="Jobs by state.")


@route("jobs")
class JobListView(ApiView):
    @extend_schema(parameters=[JobQuery], responses=page_of(JobSerializer))
    def get(self, request: Request) -> Response:
        """List unfinished or finished jobs."""
        query = self.query(JobQuery)
        if query["finished"] or query.get("state") not in (None, *STATES):
            rows = filtered(JobDone.objects.all(), query, type="family", state="outcome")
        else:
            rows = filtered(Job.objects.all(), query, type="family", state="state")
        return paginate(rows, JobSerializer, query, "-id")


@route("jobs/<uuid:job_id>")
class JobView(ApiView):
    @extend_schema(summary="Describe a job", responses=JobSerializer)
    def get(self, request: Request, job_id: UUID) -> Response:
        """A job's state and progress."""
        return Response(_job(job_id))


@route("jobs/<uuid:job_id>/<str:action>")
class JobActionView(ApiView):
    @extend_schema(
        parameters=[OpenApiParameter("action", location="path", enum=list(_ACTIONS))],
        request=None,
        responses=JobSerializer,
    )
    def post(self, request: Request, job_id: UUID, action: str) -> Response:
        """Pause, resume, cancel or retry a job."""
        if action not in _ACTIONS:
            raise NoSuchEntity(f"The actions are {', '.join(_ACTIONS)}.")
        if not control.operate(self.identity.actor, _ACTIONS[action], [job_id]):
            raise OperationAborted(f"Cannot {action} a job that is {_job(job_id)['state']}.")
        return Response(_job(job_id))


@route("job-types")
class JobTypeListView(ApiView):
    @extend_schema(summary="List job types", responses=page_of(JobTypeSerializer))
    def get(self, request: Request) -> Response:
        """All job types, with their schedule and backlog."""
        return Response({"results": _job_types(*FAMILIES), "next_cursor": None})


@route("job-types/<str:job_type>")
class JobTypeView(ApiView):
    @extend_schema(
        parameters=[OpenApiParameter("job_type", location="path", enum=list(FAMILIES))],
        request=JobTypeChangeSerializer,
        responses=JobTypeSerializer,
    )
    def patch(self, request: Request, job_type: str) -> Response:
        """Pause, resume, reschedule or throttle a job type. Null restores a default."""
        if job_type not in FAMILIES:
            raise NoSuchEntity(f"The job types are {', '.join(FAMILIES)}.")
        given, actor = self.body(JobTypeChangeSerializer), self.identity.actor
        with transaction.atomic():
            if "paused" in given:
                switch = control.pause_family if given.pop("paused") else control.resume_family
                switch(job_type, actor)
            if given:
                control.set_family(job_type, actor, **given)
        return Response(_job_types(job_type)[0])


@route("job-types/<str:job_type>/run")
class JobTypeRunView(ApiView):
    @extend_schema(summary="Run a job type now", request=None, responses={202: JobSerializer})
    def post(self, request: Request, job_type: str) -> Response:
        """Start a full pass now."""
        return Response(JobSerializer(passes.start(job_type, self.identity.actor)).data, status=202)


def _job(job_id: UUID) -> dict[str, Any]:
    job = queries.find(job_id)
    if job is None:
        raise NoSuchEntity(f"There is no job {job_id}.")
    return JobSerializer(job).data


def _job_types(*names: str) -> list[dict[str, Any]]:
    counts, overrides = queries.counts(), JobFamily.objects.in_bulk()
    pairs = ((FAMILIES[name], overrides.get(name, JobFamily())) for name in names)
    return [
        {
            "name": family.name,
            "description": family.does,
            "paused": row.paused,
            "interval_s": row.interval_s or family.every_s or None,
            "steps_per_s": row.steps_per_s or family.steps_per_s or None,
            "backlog": {state: counts.get((family.name, state), 0) for state in STATES},
        }
        for family, row in pairs
    ]
