"""Whether a shared cache may keep a response, and the headers that say that it may not.

S3 clients expect `Cache-Control` as it was stored, so these are headers that only caches read.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from buckets.configuration.access import BucketPolicy
from objects.access.evaluator import evaluate
from objects.access.operations import OPERATIONS
from objects.access.parameters import NO_PARAMETERS, Parameters
from objects.access.request import AccessRequest
from objects.values import swift_headers
from objects.values.envelope import SSE_C

if TYPE_CHECKING:
    from collections.abc import Sequence

    from objects.metadata.found import Found
    from objects.values.client import Client

NOT_SHARED = {
    # Varnish looks for `no-store`, and Fastly for a lifetime.
    "surrogate-control": "no-store, max-age=0",
    # RFC 9213, which Cloudflare follows.
    "cdn-cache-control": "no-store",
    # nginx.
    "x-accel-expires": "0",
}
_SOURCE_ADDRESS = "aws:sourceip"
_REFERER = "aws:referer"
# Condition keys whose values can differ between two requests of one caller for one object.
_PER_REQUEST = frozenset(
    {
        _SOURCE_ADDRESS,
        _REFERER,
        "aws:currenttime",
        "aws:epochtime",
        "aws:securetransport",
        "aws:useragent",
        "s3:authtype",
        "s3:signatureage",
        "s3:signatureversion",
        "s3:tlsversion",
        "s3:x-amz-content-sha256",
    }
)


@dataclass(slots=True)
class _RecordingRequest(AccessRequest):
    consulted: set[str] = field(default_factory=set)

    def values(self, key: str) -> Sequence[str]:
        self.consulted.add(key)
        return AccessRequest.values(self, key)


def is_shareable(found: Found, client: Client, version_id: str | None = None) -> bool:
    """Whether every request of this caller would get the version that it was just allowed to read.

    Not so with SSE-C, which needs the request's key, nor with a Swift manifest, whose segments
    have their own permissions and change on their own.
    """
    if found.bucket is not None and found.bucket.plan.audits_reads:
        return False  # a cache would answer without a record
    version = found.version
    if version is None or swift_headers.is_manifest(version.headers):
        return False
    if version.encryption is not None and version.encryption.mode == SSE_C:
        return False
    return not conditions_of_read(found, client, version_id)


def depends_on_address(found: Found, client: Client) -> bool:
    """Whether the right to read the version, or a manifest's segments, may test the address."""
    assert found.bucket is not None
    if found.version is not None and swift_headers.is_manifest(found.version.headers):
        policy = found.bucket.documents.get(BucketPolicy.KIND, "")
        has_own_policies = found.caller is not None and (
            not found.caller.is_root or found.caller.session is not None
        )
        if has_own_policies or _SOURCE_ADDRESS in policy.lower():
            return True
    return _SOURCE_ADDRESS in conditions_of_read(found, client)


def conditions_of_read(found: Found, client: Client, version_id: str | None = None) -> set[str]:
    """The facts about the request that its permission to read depends on, as condition keys."""
    bucket = found.bucket
    assert bucket is not None
    request = _RecordingRequest(
        found.caller,
        "s3:GetObject" if version_id is None else "s3:GetObjectVersion",
        client,
        bucket.name,
        bucket,
        found.question.key,
        found.version,
        OPERATIONS["GetObject"],
        NO_PARAMETERS if version_id is None else Parameters(version_id=version_id),
    )
    decision = evaluate(request)
    conditions = request.consulted & _PER_REQUEST
    acl = bucket.configuration.container_acl
    if decision.source == "bucket_acl" and acl and set(acl.read.referrers) - {"*"}:
        conditions.add(_REFERER)
    return conditions
