"""The table of the parts of a bucket's configuration."""

from __future__ import annotations

import json
from dataclasses import asdict

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from buckets.configuration.access import (
    OWNERSHIPS,
    BucketPolicy,
    OwnershipControls,
    PublicAccessBlock,
)
from buckets.configuration.cors import MAX_RULES, METHODS, CorsConfiguration, CorsRule
from buckets.configuration.lifecycle import VersionRetention
from buckets.configuration.tags import BucketTags
from buckets.grantees import describe_acl
from buckets.models import ENABLED, FAST, STRICT, SUSPENDED, Bucket
from buckets.values import BucketView
from objects.services import buckets
from objstore_api.rest.acls import AclSerializer, parse_acl, render_acl
from objstore_api.rest.configuration import Change, Json, Storage, document, part
from objstore_api.rest.resources.lifecycle import RetentionSerializer, parse_retention
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape, TagsSerializer, Text
from objstore_api.rest.views import DataView, call
from objstore_core.tenants.models import Role
from objstore_core.tenants.policy.parser import VERSIONS


class VersioningSerializer(RetentionSerializer):
    enabled = serializers.BooleanField()
    status = serializers.ChoiceField([ENABLED, SUSPENDED], read_only=True, allow_null=True)


class MfaDeleteSerializer(Shape):
    enabled = serializers.BooleanField(help_text="A change needs the header `x-amz-mfa`.")


class PolicySerializer(Shape):
    Version = serializers.ChoiceField(VERSIONS, required=False)
    Id = Text(required=False, allow_blank=True)
    Statement = serializers.JSONField(help_text="An IAM statement, or a list of them.")


class CorsRuleSerializer(Shape):
    id = Text(required=False, allow_null=True, allow_blank=True)
    allowed_origins = serializers.ListField(child=serializers.CharField(), min_length=1)
    allowed_methods = serializers.ListField(child=serializers.ChoiceField(METHODS), min_length=1)
    allowed_headers = serializers.ListField(child=serializers.CharField(), required=False)
    expose_headers = serializers.ListField(child=serializers.CharField(), required=False)
    max_age_seconds = serializers.IntegerField(required=False, allow_null=True, min_value=0)


class CorsSerializer(Shape):
    rules = serializers.ListField(child=CorsRuleSerializer(), min_length=1, max_length=MAX_RULES)


class PublicAccessSerializer(Shape):
    # All are required, so that a partial body cannot lift a block by omission.
    block_public_acls = serializers.BooleanField()
    ignore_public_acls = serializers.BooleanField()
    block_public_policy = serializers.BooleanField()
    restrict_public_buckets = serializers.BooleanField()


class OwnershipSerializer(Shape):
    ownership = serializers.ChoiceField(OWNERSHIPS)


class StorageSerializer(Shape):
    storage_policy = serializers.CharField(
        max_length=48, help_text="`ec-K-M` or `rep-N`, optionally with `@GROUP`; or `default`."
    )
    ack = serializers.ChoiceField([FAST, STRICT], required=False)
    follows_default = serializers.BooleanField(
        required=False, help_text="Follow the store's default, unless `storage_policy` is changed."
    )


class PolicyStatusSerializer(Shape):
    is_public = serializers.BooleanField()


def _read_versioning(bucket: BucketView) -> Json:
    limits = bucket.configuration.get(VersionRetention)
    return {
        "enabled": bucket.versioning == ENABLED,
        "status": bucket.versioning or None,
        "max_versions": limits and limits.max_versions,
        "retention_days": limits and limits.retention_days,
    }


def _write_versioning(change: Change, given: Json) -> BucketView:
    return call(
        buckets.set_versioning,
        change.who,
        change.bucket,
        ENABLED if given["enabled"] else SUSPENDED,
        change.precondition,
        limits=parse_retention(given),
    )


def _parse_policy(given: Json, bucket: str) -> BucketPolicy:
    text = json.dumps(given, ensure_ascii=False, separators=(",", ":"))
    return BucketPolicy.loads(text, bucket)


def _parse_cors(given: Json, bucket: str) -> CorsConfiguration:
    return CorsConfiguration([CorsRule(**rule) for rule in given["rules"]])


def _read_storage(bucket: BucketView) -> Json:
    follows = Bucket.objects.filter(pk=bucket.id, follows_default=True).exists()
    return {"storage_policy": bucket.storage_policy, "ack": bucket.ack, "follows_default": follows}


def _write_storage(change: Change, given: Json) -> BucketView:
    name = given.pop("storage_policy")
    return call(buckets.set_storage, change.who, change.bucket, name, change.precondition, **given)


part(
    "versioning",
    VersioningSerializer,
    Storage(_read_versioning, _write_versioning),
    "GetBucketVersioning",
    title="versioning settings",
)
part(
    "mfa-delete",
    MfaDeleteSerializer,
    Storage(
        lambda bucket: {"enabled": bucket.plan.has_mfa_delete},
        lambda change, given: call(
            buckets.set_mfa_delete, change.who, change.bucket, given["enabled"], change.precondition
        ),
    ),
    "GetBucketVersioning",
    title="MFA Delete setting",
)
part(
    "acl",
    AclSerializer,
    Storage(
        lambda bucket: render_acl(describe_acl(bucket.configuration.acl, bucket)),
        lambda change, given: change.configure(parse_acl(given)),
    ),
    "GetBucketAcl",
    title="ACL",
)
part(
    "policy",
    PolicySerializer,
    document(BucketPolicy, _parse_policy, lambda policy: json.loads(policy.text)),
    "GetBucketPolicy",
)
part(
    "cors",
    CorsSerializer,
    document(CorsConfiguration, _parse_cors, asdict),
    "GetBucketCors",
    title="CORS rules",
)
part(
    "tags",
    TagsSerializer,
    document(BucketTags, lambda given, _: BucketTags(**given), asdict),
    "GetBucketTagging",
)
part(
    "public-access",
    PublicAccessSerializer,
    document(PublicAccessBlock, lambda given, _: PublicAccessBlock(**given), asdict),
    "GetPublicAccessBlock",
    title="public access block",
)
part(
    "ownership",
    OwnershipSerializer,
    document(OwnershipControls, lambda given, _: OwnershipControls(**given), asdict),
    "GetBucketOwnershipControls",
    title="object ownership setting",
)
# S3 has no action for this: the role decides who may change it.
part(
    "storage",
    StorageSerializer,
    Storage(_read_storage, _write_storage),
    "HeadBucket",
    change_role=Role.OPERATOR,
    title="storage policy",
)


@route("buckets/<str:bucket>/policy-status")
class PolicyStatusView(DataView):
    @extend_schema(summary="Check whether a bucket is public", responses=PolicyStatusSerializer)
    def get(self, request: Request, bucket: str) -> Response:
        """Whether the bucket's policy or ACL makes it public."""
        shown = call(buckets.get, self.requester, bucket, "GetBucketPolicyStatus")
        return Response({"is_public": shown.configuration.is_public})
