"""Carrying over a bucket's policy, lifecycle rules, CORS rules, tags and other settings."""

from __future__ import annotations

import json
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
from buckets.configuration.encryption import SSE_KMS, BucketEncryption
from buckets.configuration.object_lock import DefaultRetention
from buckets.configuration.replication import REPLICA
from buckets.configuration.tags import BucketTags
from buckets.values import BucketView
from objects.access.operations import OPERATIONS
from objects.access.parameters import Parameters
from objects.models import Version
from objstore_core.base.errors import KMSUnavailableException, StoreError
from objstore_core.kms.names import DEFAULT_KEY, name_of
from objstore_core.tenants.iam import delegating
from objstore_features.importing import encryption, lifecycle, minio_policy
from objstore_features.replication.access import permissions
from objstore_features.replication.access.permissions import INTERNAL, Permission
from objstore_features.replication.errors import reason_of
from objstore_features.replication.peers.unknown_elements import UNKNOWN

Json = dict[str, Any]

_KEY_IS_REPLACED = "The tenant cannot have a KMS key of that name, so the default key is used."
# Settings that are reported if the source has them.
_LEFT_BEHIND = {
    "replication": "get_bucket_replication",
    "website": "get_bucket_website",
    "access logging": "get_bucket_logging",
}
# Every MinIO names this owner.
_MINIO_OWNER = "02d6176db174dc93cb1b899f7c6078f08654445fe8cf1b6ce98d8855f66bdbf4"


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
    try:
        answer = read(client, "get_bucket_encryption", bucket.name)
        default = _encryption(answer) if answer else None
        if default and default.KIND not in bucket.documents:
            require(bucket, _OPERATIONS["encryption"])
            control.configure(bucket.id, _with_usable_key(default, bucket), actor=actor)
    except KMSUnavailableException:
        raise  # the import waits, so that the bucket does not go on in plaintext
    except StoreError, ClientError:
        pass


def has_own_key(client: Any, bucket: BucketView) -> bool:
    """Whether the bucket has a default KMS key that the source's lacks. It takes precedence."""
    ours = bucket.configuration.get(BucketEncryption)
    if ours is None or ours.algorithm != SSE_KMS:
        return False
    with suppress(StoreError, ClientError):
        theirs = _encryption(read(client, "get_bucket_encryption", bucket.name))
        if theirs is not None and theirs.algorithm == SSE_KMS:
            return name_of(theirs.key_id or DEFAULT_KEY) != name_of(ours.key_id or DEFAULT_KEY)
    return True


def _with_usable_key(
    default: BucketEncryption, bucket: BucketView, *, is_dry: bool = False
) -> BucketEncryption:
    if default.key_id is None:
        return default
    return BucketEncryption(
        SSE_KMS, encryption.key_for(default.key_id, bucket.tenant_id, is_dry=is_dry)
    )


def carry(
    client: Any, bucket: BucketView, actor: str, *, is_dry: bool = False
) -> Iterator[tuple[str, str]]:
    """Set what the bucket lacks. Yields each setting or element that was not carried, and why."""
    left_out: dict[str, str] = {}
    # Every imported version has an ordinal.
    own_objects = Version.objects.filter(
        Q(ordinal=None) | Q(replication=REPLICA), bucket_id=bucket.id
    )
    for name, operation in _READ_BY.items():
        dropped: list[str] = []
        try:
            document = _convert(name, client, operation, bucket, dropped.append)
            if document is None:
                pass
            elif document.KIND not in bucket.documents:
                tags = document.tags if isinstance(document, BucketTags) else None
                require(bucket, _OPERATIONS[name], tags)
                if isinstance(document, BucketEncryption):
                    wanted, document = document, _with_usable_key(document, bucket, is_dry=is_dry)
                    if document != wanted:
                        dropped.append(_KEY_IS_REPLACED)
                is_public = isinstance(document, BucketPolicy) and document.compiled.is_public
                if is_public and "public access block" in left_out:
                    left_out[name] = "It is public, and the public access block was left out."
                elif name in ("policy", "lifecycle", "object lock") and own_objects.exists():
                    left_out[name] = "It would also apply to objects that were written here."
                elif is_dry:
                    bucket.configuration.check(document)
                elif isinstance(document, DefaultRetention):
                    control.set_object_lock(bucket.id, document, actor=actor)
                else:
                    control.configure(bucket.id, document, actor=actor, is_imported=True)
            elif not _is_same(document, bucket.documents[document.KIND]):
                left_out[name] = "The bucket here has a different one, which was kept."
        except (StoreError, ClientError) as error:
            left_out[name] = reason_of(error)
        yield from ((name, reason) for reason in dropped)
    yield from left_out.items()
    for name, operation in (*_LEFT_BEHIND.items(), ("ACL", "get_bucket_acl")):
        try:
            answer = read(client, operation, bucket.name)
            if len(answer.get("Grants", ())) > 1 if name == "ACL" else answer:
                yield name, "This setting is not imported."
        except ClientError as error:
            yield name, str(error)


def preview(client: Any, bucket: BucketView) -> Iterator[tuple[str, str]]:
    """What `carry` would leave out of an empty bucket, as far as is known without a database."""
    for name, operation in _READ_BY.items():
        dropped: list[str] = []
        try:
            _convert(name, client, operation, bucket, dropped.append)
        except StoreError as error:
            dropped.append(reason_of(error))
        yield from ((name, reason) for reason in dropped)
    for name, operation in _LEFT_BEHIND.items():
        if read(client, operation, bucket.name):
            yield name, "This setting is not imported."


def _is_same(document: Document, stored: str) -> bool:
    """MinIO lists a policy's actions and resources in another order each time."""
    if isinstance(document, BucketPolicy):
        return bool(in_order(json.loads(document.text)) == in_order(json.loads(stored)))
    return document.dumps() == stored


def in_order(value: Any) -> Any:
    """A JSON value with its names and lists sorted, for comparing policies."""
    if isinstance(value, dict):
        return {name: in_order(value[name]) for name in sorted(value)}
    return sorted(map(in_order, value), key=repr) if isinstance(value, list) else value


def only_here(client: Any, bucket: BucketView) -> Iterator[tuple[str, str]]:
    """An earlier import may have carried a policy or rules that the source has dropped since."""
    for name in ("policy", "lifecycle"):
        if name in bucket.documents and not read(client, _READ_BY[name], bucket.name):
            yield name, "The source has none, but the bucket here has one, which was kept."


def _convert(
    name: str, client: Any, operation: str, bucket: BucketView, report: Callable[[str], None]
) -> Document | None:
    """One of the source's settings as a document. What it loses goes to `report`."""
    answer, details = _read(client, operation, bucket.name)
    unknown = details.get(UNKNOWN, [])
    if name == "lifecycle":
        return lifecycle.convert(answer, unknown, bucket, report)
    for element in unknown:
        report(f"{element} is not supported here, and was left out.")
    if not answer or name == "versioning":  # that was set before the objects were copied
        return None
    if name == "encryption":
        return _encryption(answer, report)
    if name != "policy":
        return _CONVERTERS[name](answer)
    text = answer["Policy"]
    if _is_minio(client, details):
        text = minio_policy.translate(text, report)
    return None if text is None else BucketPolicy.loads(text, bucket.name)


def is_minio(client: Any, bucket: str) -> bool:
    """Only MinIO is sent requests of its admin API, which S3 would take for reads of objects."""
    return _is_minio(client, _read(client, _READ_BY["versioning"], bucket)[1])


def _is_minio(client: Any, details: Json) -> bool:
    if details.get("HTTPHeaders", {}).get("server", "").startswith("MinIO"):
        return True
    try:  # a proxy may have replaced that header
        return bool(client.list_buckets().get("Owner", {}).get("ID") == _MINIO_OWNER)
    except ClientError as error:
        if error.response["ResponseMetadata"]["HTTPStatusCode"] >= 500:
            raise
        return False


def read(client: Any, operation: str, bucket: str) -> Json:
    """Empty if the setting is absent, or the server has no such feature."""
    return _read(client, operation, bucket)[0]


def _read(client: Any, operation: str, bucket: str) -> tuple[Json, Json]:
    """The setting, and the answer's `ResponseMetadata`."""
    try:
        answer: Json = getattr(client, operation)(Bucket=bucket)
    except ClientError as error:
        if error.response["ResponseMetadata"]["HTTPStatusCode"] in (404, 405, 501):
            return {}, {}
        raise
    details = answer.pop("ResponseMetadata")
    return answer, details


def _snake_case(values: Json) -> Json:
    return {xform_name(name): value for name, value in values.items()}


def _tags(listed: list[Json]) -> dict[str, str]:
    return {tag["Key"]: tag["Value"] for tag in listed}


def _encryption(
    given: Json, report: Callable[[str], None] = lambda _: None
) -> BucketEncryption | None:
    rules = given.get("ServerSideEncryptionConfiguration", {}).get("Rules") or [{}]
    default = rules[0].get("ApplyServerSideEncryptionByDefault")
    if not default:
        return None
    algorithm, key_id = default["SSEAlgorithm"], default.get("KMSMasterKeyID") or None
    if algorithm == "aws:kms:dsse":
        algorithm = SSE_KMS
        report("DSSE-KMS is not supported here, so SSE-KMS is used.")
    if key_id and name_of(key_id) is None:
        key_id = DEFAULT_KEY
        report(_KEY_IS_REPLACED)
    return BucketEncryption(algorithm, key_id)


def _default_retention(given: Json) -> DefaultRetention | None:
    default = given.get("ObjectLockConfiguration", {}).get("Rule", {}).get("DefaultRetention")
    return DefaultRetention(**_snake_case(default)) if default else None


# The public access block comes first, so that the policy is never more public than it was.
_READ_BY = {
    "public access block": "get_public_access_block",
    "policy": "get_bucket_policy",
    "versioning": "get_bucket_versioning",
    "encryption": "get_bucket_encryption",
    "object lock": "get_object_lock_configuration",
    "tags": "get_bucket_tagging",
    "CORS": "get_bucket_cors",
    "lifecycle": "get_bucket_lifecycle_configuration",
}
_CONVERTERS: dict[str, Callable[[Json], Document | None]] = {
    "public access block": lambda given: PublicAccessBlock(
        **_snake_case(given["PublicAccessBlockConfiguration"])
    ),
    "object lock": _default_retention,
    "tags": lambda given: BucketTags(_tags(given["TagSet"])),
    "CORS": lambda given: CorsConfiguration(
        [CorsRule(**_snake_case(rule)) for rule in given["CORSRules"]]
    ),
}
