"""`metadata=true`: a listing whose entries have their metadata and tags."""

from __future__ import annotations

import re
from collections.abc import Sequence
from urllib.parse import urlencode

from objects.services.listings import details
from objects.store import Store
from objstore_api.s3.request.subject import bucket_name
from objstore_api.s3.shapes.xml import element
from objstore_api.s3.wire import Call
from objstore_features.events.minio_records import user_metadata

# A metadata name becomes an element's name, which cannot have every character of a header's.
_XML_NAME = re.compile(r"[A-Za-z][A-Za-z0-9._-]*")


def is_wanted(call: Call) -> bool:
    return call.query.get("metadata") == "true"


async def elements(
    call: Call, store: Store, names: Sequence[details.Name]
) -> dict[details.Name, str]:
    """The XML to add to each entry. It has only what the caller may read of that version."""
    described = await details.describe(store, call.who, bucket_name(call), names)
    return {name: _printed(one) for name, one in zip(names, described, strict=True)}


def _printed(version: details.Details) -> str:
    printed = element("UserTags", urlencode(sorted(version.tags.items()))) if version.tags else ""
    if version.headers is None:
        return printed
    shown = user_metadata(version.headers, version.metadata or {})
    inside = "".join(element(name, shown[name]) for name in shown if _XML_NAME.fullmatch(name))
    return f"<UserMetadata>{inside}</UserMetadata>{printed}"
