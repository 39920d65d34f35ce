"""What the evaluator is asked, and the condition keys that every operation has."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from buckets.configuration.bucket import BucketConfiguration
from buckets.configuration.tags import BucketTags
from buckets.values import BucketView
from objects.access.operations import EXISTING, Operation
from objects.access.parameters import NO_PARAMETERS, VALUES, Parameters
from objects.metadata.found import VersionView
from objects.values.client import Client
from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.tenants.policy import purposes
from objstore_core.tenants.policy.parser import ARN_PREFIX
from objstore_core.tenants.policy.patterns import Undecided
from objstore_core.tenants.policy.tags import tag_values
from objstore_core.tenants.principal import Caller

# Condition keys, in normalized spelling, that replace what the request says. None: absent.
Overrides = Mapping[str, str | None]

_BUCKET_TAGS = ("s3:buckettag/", "s3:resourcetag/", "aws:resourcetag/")


@dataclass(slots=True)
class AccessRequest:
    """May `caller` do `action`? `bucket` is None for CreateBucket and ListAllMyBuckets."""

    caller: Caller | None
    action: str
    client: Client
    bucket_name: str | None
    bucket: BucketView | None
    key: str | None = None
    version: VersionView | None = None
    # None for an action that is asked about by itself.
    operation: Operation | None = None
    parameters: Parameters = NO_PARAMETERS
    by_operator: bool = False
    overrides: Overrides | None = None
    # The action is part of creating the object, such as setting its first ACL.
    is_creating: bool = False
    # The request has not been parsed yet, so that the keys of its operation are not known.
    is_preliminary: bool = False
    mfa_device: int | None = None

    @property
    def resource(self) -> str:
        if self.bucket_name is None:
            return "*"
        return ARN_PREFIX + self.bucket_name + ("" if self.key is None else f"/{self.key}")

    def values(self, key: str) -> Sequence[str]:
        """The values of a condition key; empty if it is absent."""
        if self.overrides and key in self.overrides:
            value = self.overrides[key]
        elif self.caller is not None and key in self.caller.condition_keys:
            return self.caller.condition_keys[key]
        elif key in _KEYS:
            value = _KEYS[key](self)
        else:
            return self._of_operation(key)
        return () if value is None else (value,)

    def values_in(self, other: BucketConfiguration, key: str) -> Sequence[str]:
        """`values`, for the policy of another bucket, which sees that bucket's tags."""
        if not key.startswith(_BUCKET_TAGS):
            return self.values(key)
        stored = other.get(BucketTags)
        return tag_values(stored.tags, key.partition("/")[2]) if stored else ()

    def _of_operation(self, key: str) -> Sequence[str]:
        name, slash, tag = key.partition("/")
        name += slash
        if name in _BUCKET_TAGS:
            stored = self.bucket.configuration.get(BucketTags) if self.bucket else None
            return tag_values(stored.tags, tag) if stored else ()
        if name not in (EXISTING if self.operation is None else self.operation.keys):
            return ()
        if self.is_preliminary and not (name in EXISTING and self.version is not None):
            raise Undecided
        if name == "s3:existingobjecttag/":
            return tag_values(self.version.tags, tag) if self.version else ()
        return tag_values(self.parameters.tags or {}, tag) if slash else VALUES[name](self)


def _signature_age(request: AccessRequest) -> str | None:
    age_ms = request.client.signature_age_ms
    return None if age_ms is None else str(age_ms)


# A caller's own keys come first, so those about the principal are for anonymous requests here.
_KEYS: dict[str, Callable[[AccessRequest], str | None]] = {
    "aws:currenttime": lambda r: clock.now().strftime("%Y-%m-%dT%H:%M:%SZ"),
    "aws:epochtime": lambda r: str(int(clock.timestamp())),
    "aws:principalaccount": lambda r: "anonymous",
    "aws:principaltype": lambda r: "Anonymous",
    "aws:referer": lambda r: r.client.headers.get("referer"),
    "aws:requestedregion": lambda r: r.bucket.region if r.bucket else config().s3.region,
    "aws:resourceaccount": lambda r: r.bucket.account_id if r.bucket else None,
    "aws:securetransport": lambda r: "true" if r.client.secure else "false",
    "aws:sourceip": lambda r: r.client.peer or None,
    "aws:useragent": lambda r: r.client.headers.get("user-agent"),
    "aws:userid": lambda r: "anonymous",
    "aws:viaawsservice": lambda r: "false",
    "s3:authtype": lambda r: r.client.auth_type,
    "s3:resourceaccount": lambda r: r.bucket.account_id if r.bucket else None,
    "s3:signatureage": _signature_age,
    "s3:signatureversion": lambda r: r.client.signature_version,
    "s3:tlsversion": lambda r: r.client.tls_version,
    "s3:x-amz-content-sha256": lambda r: r.client.payload_hash,
    purposes.KEY: lambda r: r.parameters.purpose,
}
