"""The storage policy of new buckets, and of the buckets that follow it."""

from __future__ import annotations

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from buckets import default_policy
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape
from objstore_api.rest.views import ApiView


class NewDefaultPolicySerializer(Shape):
    policy = serializers.CharField(
        max_length=48, help_text="`ec-K-M` or `rep-N`; `auto` lets the store choose."
    )


class DefaultPolicySerializer(Shape):
    policy = serializers.CharField()
    source = serializers.CharField(  # type: ignore[assignment]  # the metaclass takes fields away
        help_text="`automatic`, `operator` or `setting`."
    )
    survives = serializers.DictField(
        child=serializers.IntegerField(), help_text="How many `hosts`, `zones` or `drives`."
    )
    following_buckets = serializers.IntegerField()


@route("cluster/default-policy")
class DefaultPolicyView(ApiView):
    @extend_schema(summary="Read the default storage policy", responses=DefaultPolicySerializer)
    def get(self, request: Request) -> Response:
        """The default storage policy, who chose it, and which losses it survives."""
        return Response(default_policy.describe())

    @extend_schema(request=NewDefaultPolicySerializer, responses=DefaultPolicySerializer)
    def put(self, request: Request) -> Response:
        """Choose the default storage policy."""
        given = self.body(NewDefaultPolicySerializer)
        default_policy.change(given["policy"], actor=self.identity.actor)
        return Response(default_policy.describe())
