"""Lifecycle rules and their dry run."""

from __future__ import annotations

from dataclasses import asdict

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from buckets.configuration.lifecycle import (
    MAX_DAYS,
    MAX_NEWER_VERSIONS,
    MAX_RULES,
    MAX_VERSIONS,
    TRANSITION_MINIMUMS,
    LifecycleConfiguration,
    LifecycleRule,
    Transition,
    VersionRetention,
)
from objects.services.lifecycle.preview import authorized_bucket, preview
from objstore_api.rest.configuration import Json, document, part
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape, Text
from objstore_api.rest.views import DataView, call
from objstore_core.base.errors import StoreError


def _number(least: int, most: int) -> serializers.IntegerField:
    return serializers.IntegerField(
        required=False, allow_null=True, min_value=least, max_value=most
    )


class TransitionSerializer(Shape):
    storage_class = serializers.CharField(max_length=64)
    days = _number(0, MAX_DAYS)
    on_date = serializers.DateField(required=False, allow_null=True)
    keep_newer = _number(1, MAX_NEWER_VERSIONS)


class LifecycleRuleSerializer(Shape):
    id = Text(required=False, allow_blank=True)
    enabled = serializers.BooleanField(default=True)
    prefix = Text(required=False, allow_null=True, allow_blank=True)
    tags = serializers.DictField(child=Text(allow_blank=True), required=False)
    size_greater_than = _number(0, 2**62)
    size_less_than = _number(1, 2**62)
    expiration_days = _number(1, MAX_DAYS)
    expiration_date = serializers.DateField(required=False, allow_null=True)
    expire_delete_markers = serializers.BooleanField(required=False, allow_null=True)
    noncurrent_days = _number(1, MAX_DAYS)
    noncurrent_keep_newer = _number(1, MAX_NEWER_VERSIONS)
    abort_uploads_days = _number(1, MAX_DAYS)
    transitions = serializers.ListField(child=TransitionSerializer(), required=False)
    noncurrent_transitions = serializers.ListField(child=TransitionSerializer(), required=False)
    transition_minimum = serializers.ChoiceField(
        list(TRANSITION_MINIMUMS), required=False, allow_null=True
    )

    def validate(self, attrs: Json) -> LifecycleRule:
        try:
            for name in ("transitions", "noncurrent_transitions"):
                attrs[name] = [Transition(**one) for one in attrs.get(name, ())]
            return LifecycleRule(**attrs)
        except StoreError as error:
            raise serializers.ValidationError(error.message) from None


class LifecycleSerializer(Shape):
    rules = serializers.ListField(
        child=LifecycleRuleSerializer(), min_length=1, max_length=MAX_RULES
    )


class RetentionSerializer(Shape):
    max_versions = _number(1, MAX_VERSIONS)
    retention_days = _number(1, MAX_DAYS)


class DryRunSerializer(RetentionSerializer):
    rules = serializers.ListField(
        child=LifecycleRuleSerializer(), min_length=1, max_length=MAX_RULES, required=False
    )
    at = serializers.DateTimeField(
        required=False, help_text="When the pass would run; default now."
    )
    eventually = serializers.BooleanField(
        default=False, help_text="Instead of `at`: count as if every age and date had been reached."
    )


class DryRunActionSerializer(Shape):
    rule = Text()
    action = Text()
    storage_class = Text(allow_null=True, help_text="Where a transition leads.")
    objects = serializers.IntegerField()
    bytes = serializers.IntegerField()
    keys = serializers.ListField(child=Text(), help_text="Up to 100 of the keys.")


class DryRunResultSerializer(Shape):
    at = serializers.DateTimeField()
    objects = serializers.IntegerField()
    bytes = serializers.IntegerField()
    complete = serializers.BooleanField(help_text="If false, the numbers are lower bounds.")
    actions = serializers.ListField(child=DryRunActionSerializer())


def parse_retention(given: Json) -> VersionRetention | None:
    limits = {name: given.get(name) for name in ("max_versions", "retention_days")}
    return VersionRetention(**limits) if any(limits.values()) else None


part(
    "lifecycle",
    LifecycleSerializer,
    document(
        LifecycleConfiguration,
        lambda given, _: LifecycleConfiguration(given["rules"]),
        lambda lifecycle: LifecycleSerializer(lifecycle).data,
    ),
    "GetBucketLifecycleConfiguration",
    title="lifecycle rules",
)


@route("buckets/<str:bucket>/lifecycle/dry-run")
class LifecycleDryRunView(DataView):
    @extend_schema(
        summary="Preview lifecycle rules and version limits",
        request=DryRunSerializer,
        responses=DryRunResultSerializer,
    )
    def post(self, request: Request, bucket: str) -> Response:
        """What the given rules and limits, or else the saved ones, would touch. Saves nothing."""
        view = call(authorized_bucket, self.requester, bucket)
        given = self.body(DryRunSerializer)
        lifecycle = LifecycleConfiguration(given["rules"]) if "rules" in given else None
        limits, at = parse_retention(given), given.get("at")
        return Response(
            asdict(preview(view, lifecycle, limits, at, eventually=given["eventually"]))
        )
