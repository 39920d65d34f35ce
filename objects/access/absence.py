"""The error for a version that does not exist or is a delete marker."""

from __future__ import annotations

from core.errors import AccessDenied, MethodNotAllowed, NoSuchKey, NoSuchVersion, StoreError
from objects.access import authorization
from objects.metadata.found import Found
from objects.values.client import Client
from objects.values.conditions import told_date


def absence_error(found: Found, client: Client, method: str, key: str | None) -> StoreError:
    version, wire_id = found.version, client.query.get("versionId")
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
    if not authorization.may_learn_absence(found, client, key):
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
