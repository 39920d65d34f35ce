"""Which statement or grant allows or denies an action, and what is doubtful in a policy."""

from __future__ import annotations

from importlib import import_module

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from buckets.values import BucketView
from objects import blocking
from objects.services.reports import simulation
from objstore_api.rest.owners import NewOwned
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape, Text
from objstore_api.rest.views import ApiView, DataView
from objstore_core.tenants.administration import drafts
from objstore_core.tenants.models import Role
from objstore_features.identity import grants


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
    bucket_policy = serializers.DictField(
        required=False, help_text="Use this instead of the saved one; `{}` for none."
    )
    user_policy = serializers.DictField(
        required=False, help_text="Use this instead of the user's base policy."
    )
    inline_policies = serializers.DictField(
        child=serializers.DictField(),
        required=False,
        help_text="Use these, by name, instead of the user's inline policies.",
    )
    new_user = serializers.BooleanField(
        default=False, help_text="Decide for a user who has only the policies given here."
    )


class DecisionSerializer(Shape):
    allowed = serializers.BooleanField()
    reason = serializers.CharField()
    source = serializers.CharField()  # type: ignore[assignment]
    statement = serializers.DictField(allow_null=True)
    position = serializers.IntegerField(allow_null=True, help_text="Of the statement, from 0.")
    holder = serializers.CharField(allow_null=True, help_text="Such as `group staff`.")
    policy = serializers.CharField(
        allow_null=True, help_text="An inline policy's name, or a managed one's ARN."
    )


class PolicyDraftSerializer(Shape):
    kind = serializers.ChoiceField(
        drafts.KINDS, help_text="`user` is a base policy, and `identity` an inline or managed one."
    )
    document = serializers.DictField()
    bucket = serializers.CharField(required=False, max_length=63, help_text="Whose policy it is.")


class PolicyWarningSerializer(Shape):
    position = serializers.IntegerField(help_text="Of the statement, from 0.")
    message = serializers.CharField()


class PolicyWarningsSerializer(Shape):
    warnings = PolicyWarningSerializer(many=True)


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
        decision = simulation.explain(
            self.identity, self.client(), user, locate_table=_locate_table, **given
        )
        groups = grants.explain(user.id) if user and not decision.allowed else ""
        return Response(decision._replace(reason=decision.reason + groups)._asdict())


@route("policy-check")
class PolicyCheckView(ApiView):
    role = Role.TENANT_USER
    reading_methods = ("POST", "OPTIONS")

    @extend_schema(request=PolicyDraftSerializer, responses=PolicyWarningsSerializer)
    def post(self, request: Request) -> Response:
        """Check a policy without saving it. An invalid one gets the error that saving would."""
        warnings = drafts.check(self.identity, **self.body(PolicyDraftSerializer))
        return Response(PolicyWarningsSerializer({"warnings": warnings}).data)


def _locate_table(bucket: BucketView, path: str) -> str:
    """A store without tables never loads the catalog."""
    locate = import_module("objstore_features.iceberg.warehouse").locate
    return str(blocking.call(locate, bucket, path))
