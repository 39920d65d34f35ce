"""The table of the parts of a bucket's configuration."""

from __future__ import annotations

import json
from dataclasses import asdict

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from buckets import control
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
from objects.access.authorization import require
from objects.metadata.found import Found
from objects.services import buckets
from objects.values.client import Client
from rest.acls import AclSerializer, acl_headers, parse_acl, render_acl
from rest.configuration import Json, Storage, document, part
from rest.resources.lifecycle import RetentionSerializer, parse_retention
from rest.router import route
from rest.serializers import Shape, TagsSerializer, Text
from rest.views import DataView
from tenants.models import Role
from tenants.policy.parser import VERSIONS


class VersioningSerializer(RetentionSerializer):
    enabled = serializers.BooleanField()
    status = serializers.ChoiceField([ENABLED, SUSPENDED], read_only=True, allow_null=True)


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


def _write_versioning(found: Found, bucket: BucketView, given: Json) -> None:
    if given["enabled"] or bucket.versioning:
        buckets.set_versioning(found, ENABLED if given["enabled"] else SUSPENDED)
    if limits := parse_retention(given):
        buckets.configure(found, limits)
    else:
        buckets.unconfigure(found, VersionRetention)


def _authorize_limits(found: Found, client: Client, bucket: BucketView, given: Json) -> None:
    """Limits on versions delete data, as lifecycle rules do."""
    if parse_retention(given) != bucket.configuration.get(VersionRetention):
        require(found, client, "s3:PutLifecycleConfiguration")


def _parse_policy(given: Json, bucket: BucketView) -> BucketPolicy:
    text = json.dumps(given, ensure_ascii=False, separators=(",", ":"))
    return BucketPolicy.loads(text, bucket.name)


def _parse_cors(given: Json, bucket: BucketView) -> CorsConfiguration:
    return CorsConfiguration([CorsRule(**rule) for rule in given["rules"]])


def _read_storage(bucket: BucketView) -> Json:
    follows = Bucket.objects.filter(pk=bucket.id, follows_default=True).exists()
    return {"storage_policy": bucket.storage_policy, "ack": bucket.ack, "follows_default": follows}


def _write_storage(found: Found, bucket: BucketView, given: Json) -> None:
    name = given["storage_policy"]
    # A client that edits only the policy sends `follows_default` back as it read it.
    if given.get("follows_default") and name == bucket.storage_policy:
        name = None if _read_storage(bucket)["follows_default"] else control.FOLLOW_DEFAULT
    actor = buckets.actor_of(found)
    control.set_durability(bucket.id, storage_policy=name, ack=given.get("ack"), actor=actor)


part(
    "versioning",
    VersioningSerializer,
    Storage(_read_versioning, _write_versioning),
    "s3:GetBucketVersioning",
    "s3:PutBucketVersioning",
    check=_authorize_limits,
)
part(
    "acl",
    AclSerializer,
    Storage(
        lambda bucket: render_acl(describe_acl(bucket.configuration.acl, bucket)),
        lambda found, _, given: buckets.configure(found, parse_acl(given)),
    ),
    "s3:GetBucketAcl",
    "s3:PutBucketAcl",
    headers=acl_headers,
)
part(
    "policy",
    PolicySerializer,
    document(BucketPolicy, _parse_policy, lambda policy: json.loads(policy.text)),
    "s3:GetBucketPolicy",
    "s3:PutBucketPolicy",
    delete_action="s3:DeleteBucketPolicy",
)
part(
    "cors",
    CorsSerializer,
    document(CorsConfiguration, _parse_cors, asdict),
    "s3:GetBucketCORS",
    "s3:PutBucketCORS",
)
part(
    "tags",
    TagsSerializer,
    document(BucketTags, lambda given, _: BucketTags(**given), asdict),
    "s3:GetBucketTagging",
    "s3:PutBucketTagging",
)
part(
    "public-access",
    PublicAccessSerializer,
    document(PublicAccessBlock, lambda given, _: PublicAccessBlock(**given), asdict),
    "s3:GetBucketPublicAccessBlock",
    "s3:PutBucketPublicAccessBlock",
)
part(
    "ownership",
    OwnershipSerializer,
    document(OwnershipControls, lambda given, _: OwnershipControls(**given), asdict),
    "s3:GetBucketOwnershipControls",
    "s3:PutBucketOwnershipControls",
)
# S3 has no action for this: the role decides who may change it.
part(
    "storage",
    StorageSerializer,
    Storage(_read_storage, _write_storage),
    "s3:ListBucket",
    "s3:ListBucket",
    change_role=Role.OPERATOR,
)


@route("buckets/<str:bucket>/policy-status")
class PolicyStatusView(DataView):
    @extend_schema(responses=PolicyStatusSerializer)
    def get(self, request: Request, bucket: str) -> Response:
        """Whether the bucket's policy or ACL makes it public."""
        found = self.authorize("s3:GetBucketPolicyStatus", bucket)
        assert found.bucket is not None
        return Response({"is_public": found.bucket.configuration.is_public})
