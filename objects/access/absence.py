"""Authorizing an operation on an existing version, and the error if there is none."""

from __future__ import annotations

from typing import NamedTuple

from buckets.values import BucketView
from objects.access import authorization
from objects.access.parameters import Parameters
from objects.access.requester import Requester
from objects.metadata.found import Found, VersionView
from objects.store import Store
from objects.values.conditions import told_date
from objstore_core.base.errors import (
    AccessDenied,
    MethodNotAllowed,
    NoSuchKey,
    NoSuchVersion,
    StoreError,
)

_METHODS = {"Head": "HEAD", "Put": "PUT", "Delete": "DELETE", "Restore": "POST"}


class Existing(NamedTuple):
    """A version that is not a delete marker, with the look-up that authorized its use."""

    found: Found
    bucket: BucketView
    version: VersionView


async def authorize_existing(
    store: Store, who: Requester, operation: str, bucket: str, key: str, parameters: Parameters
) -> Existing:
    """`authorization.authorize`, then `existing`."""
    found = await authorization.authorize(store, who, operation, bucket, key, parameters)
    return existing(found, who, operation, parameters.version_id)


def existing(found: Found, who: Requester, operation: str, version_id: str | None) -> Existing:
    """The version that was looked up, or S3's error if it is missing or a delete marker."""
    bucket, version = found.bucket, found.version
    assert bucket is not None
    if version is None or version.is_marker:
        method = _METHODS.get(operation.partition("Object")[0], "GET")
        raise _absence_error(found, who, method, version_id)
    return Existing(found, bucket, version)


def _absence_error(found: Found, who: Requester, method: str, wire_id: str | None) -> StoreError:
    version, key = found.version, found.question.key
    if version is not None and wire_id is not None:
        return MethodNotAllowed(
            method=method,
            resource_type="DeleteMarker",
            headers=(
                ("x-amz-delete-marker", "true"),
                ("x-amz-version-id", version.wire_id),
                ("Last-Modified", told_date(version.last_modified)),
                ("Allow", "DELETE"),
            ),
        )
    if not authorization.may_learn_absence(found, who.client, key, is_authorized=True):
        # Who may not list the bucket does not learn which keys are in it.
        return AccessDenied()
    if version is not None:
        return NoSuchKey(
            key=key,
            headers=(("x-amz-delete-marker", "true"), ("x-amz-version-id", version.wire_id)),
        )
    if wire_id is not None:
        return NoSuchVersion(key=key, version_id=wire_id)
    return NoSuchKey(key=key)
