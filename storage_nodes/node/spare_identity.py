"""A checksummed copy of a drive's identity, on that drive. See docs/formats/node-protocol.md.

It is the only evidence on which an identity is restored. A bare mount point has none, and a
foreign disk has one of another cluster.
"""

from __future__ import annotations

import json
import zlib
from contextlib import suppress
from pathlib import Path

from objstore_core.base.io import damaged_files
from objstore_core.base.io.damaged_files import json_object, read_text
from objstore_core.base.io.files import replace_durably
from storage_nodes.node.identity import IDENTITY, VERSION

FILE = f"{IDENTITY}.spare"
_VERSION = 1


def keep(drive: Path) -> None:
    """Write a missing or damaged spare. The caller has found the identity in the database."""
    with suppress(OSError):  # a full or read-only drive works without one
        if not _read(drive) and (text := read_text(drive / IDENTITY)):
            stored = {"version": _VERSION, "identity": text, "crc32": zlib.crc32(text.encode())}
            replace_durably(drive / FILE, json.dumps(stored) + "\n", like=(drive / IDENTITY).stat())


def replacement(drive: Path) -> str | None:
    """The text that a damaged or missing identity file should have; otherwise None."""
    try:
        if not (spare := _read(drive)):
            return None
        found, expected = json_object(read_text(drive / IDENTITY)), json_object(spare)
    except OSError:
        return None
    is_newer = isinstance(found.get("version"), int) and found["version"] > VERSION
    is_foreign = all(found.get(name) not in (None, expected[name]) for name in ("cluster", "drive"))
    return None if found == expected or is_newer or is_foreign else spare


def restore(drive: Path, cluster: str | None) -> bool:
    """Renew the identity of a drive of this cluster if it needs that. Raises `OSError`."""
    text = replacement(drive)
    if text is None or json_object(text)["cluster"] != cluster:
        return False
    damaged_files.renew(drive / IDENTITY, text, like=(drive / FILE).stat())
    return True


def _read(drive: Path) -> str | None:
    stored = json_object(read_text(drive / FILE))
    text = str(stored.get("identity"))
    checksum = zlib.crc32(text.encode(errors="replace"))
    return text if (stored.get("version"), stored.get("crc32")) == (_VERSION, checksum) else None
