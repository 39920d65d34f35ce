"""The release that this code belongs to, and what it and its peers support."""

from collections.abc import Mapping
from typing import Any

VERSION = "0.6.0"

ACCESS_LEVELS = "access_levels"
COMPRESSION = "compression"
COPY_HOLDS = "copy_holds"
GROUP_RESERVATIONS = "group_reservations"
IDENTITY_SOURCES = "identity_sources"
REPLICATION_HANDOVER = "replication_handover"
SSH_KEYS = "ssh_keys"
# Version 2 of docs/formats/namespace.md.
MIRROR_2 = "mirror_2"
# The kind of bucket document that closes a bucket after an automatic merge.
CONFLICT = "conflict"
# Kinds of bucket document that an earlier release would silently ignore.
ENFORCED_DOCUMENTS = ("audit", "iceberg", "mfa_delete", CONFLICT)
# The newest version of docs/formats/journal.md that this release reads.
JOURNAL_VERSION = 2
# What a peer must support before it is used. Nodes report this for their hosts, and so do cells.
FEATURES = (
    ACCESS_LEVELS,
    GROUP_RESERVATIONS,
    *ENFORCED_DOCUMENTS,
    IDENTITY_SOURCES,
    SSH_KEYS,
    MIRROR_2,
    COMPRESSION,
    COPY_HOLDS,
    REPLICATION_HANDOVER,
)
# Cells up to release 0.4.0 send and read these fields instead of the list.
_RELEASED_FIELDS = {
    IDENTITY_SOURCES: ("has_identity_sources", True),
    SSH_KEYS: ("has_ssh_keys", True),
    MIRROR_2: ("protocol", 2),
}


def announcement() -> dict[str, Any]:
    """The fields that tell a cell of any release what this one supports."""
    return {"features": list(FEATURES), **dict(_RELEASED_FIELDS.values())}


def features_of(report: Mapping[str, Any]) -> set[str]:
    """What the host or cell that sent this supports."""
    released = {name for name, (key, value) in _RELEASED_FIELDS.items() if report.get(key) == value}
    return released.union(report.get("features", ()))
