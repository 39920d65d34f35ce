"""What the evaluator is asked, and the condition keys that follow from it."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from urllib.parse import unquote_plus

from buckets.configuration.tags import BucketTags
from buckets.values import BucketView
from core import clock
from core.config import config
from objects.metadata.found import VersionView
from objects.values.client import Client
from objects.values.lock_state import Lock
from objects.values.validation import parse_tagging_header
from tenants.policy.parser import ARN_PREFIX
from tenants.policy.tags import tag_values
from tenants.principal import Caller

# Condition keys, in normalized spelling, that replace what the request says. None: absent.
Overrides = Mapping[str, str | None]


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
    # The tags to be set; None: those of the x-amz-tagging header.
    tags: Mapping[str, str] | None = None
    overrides: Overrides | None = None
    # The action is part of creating the object, such as setting its first ACL.
    is_creating: bool = False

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
        elif key in ("s3:requestobjecttagkeys", "aws:tagkeys"):
            return list(self._new_tags())
        elif "/" in key:
            name, _, tag = key.partition("/")
            return tag_values(self._tags(name), tag)
        else:
            value = self._patterned(key)
        return () if value is None else (value,)

    def _tags(self, name: str) -> Mapping[str, str]:
        if name == "s3:existingobjecttag" and self.version is not None:
            return self.version.tags
        if name in ("s3:requestobjecttag", "aws:requesttag"):
            return self._new_tags()
        if name in ("s3:buckettag", "s3:resourcetag", "aws:resourcetag") and self.bucket:
            tags = self.bucket.configuration.get(BucketTags)
            return tags.tags if tags else {}
        return {}

    def _patterned(self, key: str) -> str | None:
        service, _, name = key.partition(":")
        if service != "s3":
            return None
        if name in ("prefix", "delimiter", "max-keys") and self.key is None:
            return self.client.query.get(name) if self.action.startswith("s3:ListBucket") else None
        if name.startswith("object-lock-"):
            return Lock.from_headers(self.client.headers).condition_keys().get(key)
        if name.startswith(("x-amz-", "if-")):
            return self.client.headers.get(name)
        return None

    def _new_tags(self) -> Mapping[str, str]:
        if self.tags is None:
            self.tags = parse_tagging_header(self.client.headers.get("x-amz-tagging", ""))
        return self.tags


def _copy_source(request: AccessRequest) -> str | None:
    source = request.client.headers.get("x-amz-copy-source")
    return None if source is None else unquote_plus(source).removeprefix("/")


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
    "s3:signatureversion": lambda r: r.client.signature_version,
    "s3:versionid": lambda r: r.client.query.get("versionId"),
    "s3:x-amz-copy-source": _copy_source,
}
