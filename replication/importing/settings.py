"""Carrying over a bucket's policy, lifecycle rules, CORS rules, tags and other settings."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from typing import Any

from botocore import xform_name
from botocore.exceptions import ClientError
from django.db.models import Q

from buckets import control
from buckets.configuration.access import BucketPolicy, PublicAccessBlock
from buckets.configuration.cors import CorsConfiguration, CorsRule
from buckets.configuration.document import Document
from buckets.configuration.encryption import BucketEncryption
from buckets.configuration.lifecycle import LifecycleConfiguration, LifecycleRule, Transition
from buckets.configuration.object_lock import DefaultRetention
from buckets.configuration.replication import REPLICA
from buckets.configuration.tags import BucketTags
from buckets.values import BucketView
from core.errors import StoreError
from objects.access.operations import OPERATIONS
from objects.access.parameters import Parameters
from objects.models import Version
from replication import permissions
from replication.errors import reason_of
from replication.permissions import INTERNAL, Permission
from tenants.iam import delegating

Json = dict[str, Any]

# Settings that are reported if the source has them.
_LEFT_BEHIND = {
    "replication": "get_bucket_replication",
    "notifications": "get_bucket_notification_configuration",
    "website": "get_bucket_website",
}


_OPERATIONS = {
    "public access block": "PutPublicAccessBlock",
    "policy": "PutBucketPolicy",
    "encryption": "PutBucketEncryption",
    "object lock": "PutObjectLockConfiguration",
    "tags": "PutBucketTagging",
    "CORS": "PutBucketCors",
    "lifecycle": "PutBucketLifecycleConfiguration",
}


def require(bucket: BucketView, operation: str, tags: Mapping[str, str] | None = None) -> None:
    """Raise `AccessDenied` unless the tenant may change this setting.

    The policy is the one in `bucket`, so an imported policy does not stop the settings after it.
    """
    root = delegating.load(delegating.of_root(bucket.tenant_id))
    action = OPERATIONS[operation].needs[0].action
    wanted = Permission(action, operation=operation, parameters=Parameters(tags=tags))
    permissions.require_of(root, INTERNAL, bucket, None, [wanted])


def prepare(client: Any, bucket: BucketView, actor: str) -> None:
    """Set what the objects need before they arrive. `carry` reports what fails here."""
    with suppress(StoreError, ClientError):
        answer = read(client, "get_object_lock_configuration", bucket.name)
        is_enabled = answer.get("ObjectLockConfiguration", {}).get("ObjectLockEnabled")
        if is_enabled and not bucket.object_lock:
            require(bucket, _OPERATIONS["object lock"])
            control.set_object_lock(bucket.id, None, actor=actor)
    with suppress(StoreError, ClientError):
        answer = read(client, "get_bucket_encryption", bucket.name)
        default = _encryption(answer) if answer else None
        if default and default.KIND not in bucket.documents:
            require(bucket, _OPERATIONS["encryption"])
            control.configure(bucket.id, default, actor=actor)


def carry(client: Any, bucket: BucketView, actor: str) -> Iterator[tuple[str, str]]:
    """Set what the bucket lacks. Yields each setting that was not carried, and why."""
    left_out: dict[str, str] = {}
    # Every imported version has an ordinal.
    own_objects = Version.objects.filter(
        Q(ordinal=None) | Q(replication=REPLICA), bucket_id=bucket.id
    )
    for name, (operation, convert) in _CARRIED.items():
        try:
            if answer := read(client, operation, bucket.name):
                if (document := convert(answer, bucket.name)) is None:
                    continue
                if document.KIND not in bucket.documents:
                    tags = document.tags if isinstance(document, BucketTags) else None
                    require(bucket, _OPERATIONS[name], tags)
                    is_public = isinstance(document, BucketPolicy) and document.compiled.is_public
                    if is_public and "public access block" in left_out:
                        left_out[name] = "It is public, and the public access block was left out."
                    elif name in ("policy", "lifecycle", "object lock") and own_objects.exists():
                        left_out[name] = "It would also apply to objects that were written here."
                    elif isinstance(document, DefaultRetention):
                        control.set_object_lock(bucket.id, document, actor=actor)
                    else:
                        control.configure(bucket.id, document, actor=actor, is_imported=True)
                elif bucket.documents[document.KIND] != document.dumps():
                    left_out[name] = "The bucket here has a different one, which was kept."
        except (StoreError, ClientError) as error:
            left_out[name] = reason_of(error)
    yield from left_out.items()
    for name, operation in (*_LEFT_BEHIND.items(), ("ACL", "get_bucket_acl")):
        try:
            answer = read(client, operation, bucket.name)
            if len(answer.get("Grants", ())) > 1 if name == "ACL" else answer:
                yield name, "This setting is not imported."
        except ClientError as error:
            yield name, str(error)


def read(client: Any, operation: str, bucket: str) -> Json:
    """Empty if the setting is absent, or the server has no such feature."""
    try:
        answer: Json = getattr(client, operation)(Bucket=bucket)
    except ClientError as error:
        if error.response["ResponseMetadata"]["HTTPStatusCode"] in (404, 405, 501):
            return {}
        raise
    del answer["ResponseMetadata"]
    return answer


def _snake_case(values: Json) -> Json:
    return {xform_name(name): value for name, value in values.items()}


def _tags(listed: list[Json]) -> dict[str, str]:
    return {tag["Key"]: tag["Value"] for tag in listed}


def _transition(given: Json) -> Transition:
    return Transition(
        storage_class=given["StorageClass"],
        days=given.get("Days", given.get("NoncurrentDays")),
        on_date=given["Date"].date() if "Date" in given else None,
        keep_newer=given.get("NewerNoncurrentVersions"),
    )


def _lifecycle_rule(number: int, rule: Json) -> LifecycleRule:
    filters = rule.get("Filter", {})
    filters |= filters.get("And", {})
    current, noncurrent = rule.get("Expiration", {}), rule.get("NoncurrentVersionExpiration", {})
    return LifecycleRule(
        id=rule.get("ID") or f"rule-{number + 1}",
        enabled=rule["Status"] == "Enabled",
        prefix=filters.get("Prefix") or rule.get("Prefix"),
        tags=_tags([filters["Tag"]] if "Tag" in filters else filters.get("Tags", [])),
        size_greater_than=filters.get("ObjectSizeGreaterThan"),
        size_less_than=filters.get("ObjectSizeLessThan"),
        expiration_days=current.get("Days"),
        expiration_date=current["Date"].date() if "Date" in current else None,
        expire_delete_markers=current.get("ExpiredObjectDeleteMarker"),
        noncurrent_days=noncurrent.get("NoncurrentDays"),
        noncurrent_keep_newer=noncurrent.get("NewerNoncurrentVersions"),
        abort_uploads_days=rule.get("AbortIncompleteMultipartUpload", {}).get(
            "DaysAfterInitiation"
        ),
        transitions=[_transition(one) for one in rule.get("Transitions", ())],
        noncurrent_transitions=[
            _transition(one) for one in rule.get("NoncurrentVersionTransitions", ())
        ],
    )


def _encryption(given: Json) -> BucketEncryption | None:
    rules = given.get("ServerSideEncryptionConfiguration", {}).get("Rules") or [{}]
    default = rules[0].get("ApplyServerSideEncryptionByDefault")
    if not default:
        return None
    return BucketEncryption(default["SSEAlgorithm"], default.get("KMSMasterKeyID") or None)


def _default_retention(given: Json) -> DefaultRetention | None:
    default = given.get("ObjectLockConfiguration", {}).get("Rule", {}).get("DefaultRetention")
    return DefaultRetention(**_snake_case(default)) if default else None


# The public access block comes first, so that the policy is never more public than it was.
_CARRIED: dict[str, tuple[str, Callable[[Json, str], Document | None]]] = {
    "public access block": (
        "get_public_access_block",
        lambda given, _: PublicAccessBlock(**_snake_case(given["PublicAccessBlockConfiguration"])),
    ),
    "policy": (
        "get_bucket_policy",
        lambda given, bucket: BucketPolicy.loads(given["Policy"], bucket),
    ),
    "encryption": ("get_bucket_encryption", lambda given, _: _encryption(given)),
    "object lock": ("get_object_lock_configuration", lambda given, _: _default_retention(given)),
    "tags": ("get_bucket_tagging", lambda given, _: BucketTags(_tags(given["TagSet"]))),
    "CORS": (
        "get_bucket_cors",
        lambda given, _: CorsConfiguration(
            [CorsRule(**_snake_case(rule)) for rule in given["CORSRules"]]
        ),
    ),
    "lifecycle": (
        "get_bucket_lifecycle_configuration",
        lambda given, _: LifecycleConfiguration(
            [_lifecycle_rule(*pair) for pair in enumerate(given["Rules"])]
        ),
    ),
}
