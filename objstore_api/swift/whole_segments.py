"""The one segment of an ordinary object that is shown as a static large object.

Clients copy a large object segment by segment, and delete the segments when they replace it. So the
segment has a name of its own, which can be the source of a copy, and whose deletion does nothing.
"""

from __future__ import annotations

import re

from objects.metadata.found import VersionView
from objects.services.large_objects.segments import Segment
from objstore_core.base.names import MAX_KEY_BYTES

_MARK = "/.objstore-segment-"
# rclone 1.60 crashes on a segment whose name has exactly one slash.
_NUMBER = "/1"
_NAME = re.compile(rf"(.+){re.escape(_MARK)}([0-9a-f]{{32}})(?:{_NUMBER})?", re.DOTALL)


def segments_of(container: str, key: str, version: VersionView) -> list[Segment]:
    """Empty if the key is too long to be extended."""
    name = f"{key}{_MARK}{version.id.hex}{'' if '/' in key else _NUMBER}"
    if len(name.encode()) > MAX_KEY_BYTES:
        return []
    return [Segment(name=f"/{container}/{name}", size=version.size, hash=version.etag)]


def parse(name: str) -> tuple[str, str | None]:
    """The key, and the version's id in hex if this is the name of such a segment."""
    match = _NAME.fullmatch(name)
    return (name, None) if match is None else (match[1], match[2])
