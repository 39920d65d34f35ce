"""Which statement or grant allows or denies an action."""

from __future__ import annotations

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objects.services.reports import simulation
from rest.owners import NewOwned
from rest.router import route
from rest.serializers import Shape, Text
from rest.views import DataView
from tenants.models import Role


class ExplainSerializer(NewOwned):
    anonymous = serializers.BooleanField(default=False, help_text="Instead of a user.")
    action = serializers.CharField(max_length=100, help_text="Such as `s3:GetObject`.")
    bucket = serializers.CharField(required=False)
    key = Text(required=False, max_length=1024)
    version_id = serializers.CharField(required=False)
    conditions = serializers.DictField(
        child=Text(allow_blank=True, allow_null=True, max_length=2048),
        default=dict,
        help_text="Values of condition keys, such as `aws:SourceIp`. Default: this request's.",
    )


class DecisionSerializer(Shape):
    allowed = serializers.BooleanField()
    reason = serializers.CharField()
    source = serializers.CharField()  # type: ignore[assignment]
    statement = serializers.DictField(allow_null=True)
    position = serializers.IntegerField(allow_null=True, help_text="Of the statement, from 0.")


@route("explain")
class ExplainView(DataView):
    role = Role.TENANT_ADMIN
    reading_methods = ("POST", "OPTIONS")

    @extend_schema(
        summary="Explain why an action is allowed or denied",
        request=ExplainSerializer,
        responses=DecisionSerializer,
    )
    def post(self, request: Request) -> Response:
        """Decide an action for a user, or for an anonymous request, without performing it."""
        given = self.body(ExplainSerializer)
        tenant, name = given.pop("tenant", self.chosen_tenant), given.pop("user", None)
        user = None if given.pop("anonymous") else self.identity.find_user(tenant, name)
        return Response(simulation.explain(self.identity, self.client(), user, **given)._asdict())
