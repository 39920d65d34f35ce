"""What a handler acts on, once the gate has made sure of it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from objects.values.lock_state import BYPASS
from objstore_api.s3.wire import Call

if TYPE_CHECKING:
    from buckets.values import BucketView


def bucket_of(call: Call) -> BucketView:
    """Return the request's bucket, which is there: the gate has seen it."""
    bucket = call.found.bucket
    assert bucket is not None
    return bucket


def key_of(call: Call) -> str:
    """Return the request's key, which operations upon objects have."""
    key = call.key
    assert key is not None
    return key


def bucket_name(call: Call) -> str:
    """The name of the request's bucket, which operations on buckets and objects have."""
    assert call.bucket is not None
    return call.bucket


def version_of(call: Call) -> tuple[str, str, str | None]:
    """The bucket, key and version id that the request names, as services take them."""
    assert call.bucket is not None
    assert call.key is not None
    return call.bucket, call.key, call.query.get("versionId")


def bypasses_governance(call: Call) -> bool:
    """Whether the request asks to bypass governance retention."""
    return call.headers.get(BYPASS, "").lower() == "true"
