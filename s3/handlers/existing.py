"""The version a request is about, or the error S3 gives when it is not there to be had."""

from __future__ import annotations

from typing import TYPE_CHECKING

from objects.access.absence import absence_error
from s3.wire import Call

if TYPE_CHECKING:
    from objects.metadata.found import VersionView


def existing(call: Call) -> VersionView:
    """Return the version that was looked up, if it is one with bytes."""
    version: VersionView | None = call.found.version
    if version is None or version.is_marker:
        raise absence_error(call.found, call, call.method, call.key)
    return version
