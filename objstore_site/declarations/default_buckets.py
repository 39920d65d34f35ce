"""The setting `cluster.default_buckets`, in the syntax of Bitnami's MINIO_DEFAULT_BUCKETS."""

from __future__ import annotations

import json
import re

from django.core.management.base import CommandError

from buckets import control, directory
from buckets.configuration.access import BucketPolicy
from buckets.models import BucketDocument
from objstore_core.base.config import Config
from objstore_core.base.errors import StoreError
from objstore_core.base.names import is_bucket_name
from objstore_core.tenants import accounts
from objstore_core.tenants.policy.parser import ARN_PREFIX
from objstore_core.tenants.policy.presets import allow

ACTOR = "default buckets"
_WRITE = ("AbortMultipartUpload", "DeleteObject", "ListMultipartUploadParts", "PutObject")
# What `mc anonymous set` lets anyone do with the bucket, and with its objects.
_ANONYMOUS = {
    "download": (("ListBucket",), ("GetObject",)),
    "upload": (("ListBucketMultipartUploads",), _WRITE),
    "public": (("ListBucket", "ListBucketMultipartUploads"), ("GetObject", *_WRITE)),
}
_POLICIES = ("none", "private", *_ANONYMOUS)


def parse(text: str) -> dict[str, str]:
    """Each bucket's policy, or "" for none. Commas, semicolons and white space separate buckets."""
    wanted: dict[str, str] = {}
    for entry in re.findall(r"[^,;\s]+", re.sub(r"\s*:\s*", ":", text)):
        name, _, policy = entry.partition(":")
        if not is_bucket_name(name):
            raise CommandError(
                f"Default buckets: {name!r} is not a valid bucket name. Use 3 to 63 lower-case"
                " letters, digits, dots and hyphens."
            )
        if policy and policy not in _POLICIES:
            raise CommandError(
                f"Default buckets: the policy in {entry!r} must be one of {', '.join(_POLICIES)}."
            )
        wanted[name] = wanted.get(name) or policy
    return wanted


def create_missing(current: Config) -> list[str]:
    """Create the buckets that do not exist, and return warnings. The others are not changed."""
    wanted, tenant = parse(current.cluster.default_buckets), current.cluster.tenant
    owners = dict(directory.listed().filter(name__in=wanted).values_list("name", "tenant__name"))
    warnings = []
    for name, policy in wanted.items():
        try:
            if name not in owners:
                _create(current, name, policy)
        except StoreError as error:
            message = f"The default bucket {name} was not created: {error.message}"
            # A cell must start while its directory is down, and to learn of other cells' buckets.
            if error.status < 500 and directory.joined() is None:
                raise CommandError(message) from None
            warnings.append(message)
            continue
        if owners.get(name, tenant) != tenant:
            warnings.append(f"The default bucket {name} belongs to the tenant {owners[name]}.")
        elif policy in _ANONYMOUS:
            warnings += _access_warnings(name, policy)
    return warnings


def _create(current: Config, name: str, policy: str) -> None:
    documents = {BucketPolicy.KIND: _document(name, policy)} if policy in _ANONYMOUS else {}
    tenant = accounts.find_tenant(current.cluster.tenant)
    control.create(tenant.id, name, region=current.s3.region, documents=documents, actor=ACTOR)


def _document(name: str, policy: str) -> str:
    on_bucket, on_objects = _ANONYMOUS[policy]
    anyone = {"Principal": {"AWS": ["*"]}}
    statements = [
        allow(("GetBucketLocation", *on_bucket), [ARN_PREFIX + name]) | anyone,
        allow(on_objects, [f"{ARN_PREFIX}{name}/*"]) | anyone,
    ]
    text = json.dumps({"Version": "2012-10-17", "Statement": statements})
    return BucketPolicy.loads(text, name).dumps()


def _access_warnings(name: str, policy: str) -> list[str]:
    if not directory.at_home().filter(name=name).exists():
        return []
    stored = BucketDocument.objects.filter(bucket__name=name, kind=BucketPolicy.KIND)
    if not stored.filter(body=_document(name, policy)).exists():
        return [
            f"The bucket {name} keeps its permissions: `{policy}` applies only to a new bucket."
        ]
    if policy == "download":
        return []
    return [
        f"The bucket {name} has the policy `{policy}`: anyone can write and delete its objects"
        " without credentials."
    ]
