"""The owner record that a tier, replica or backup destination keeps (docs/formats/owner.md)."""

from __future__ import annotations

import re
import zlib
from dataclasses import dataclass
from enum import StrEnum
from uuid import UUID

from objstore_core.base.config import config
from storage_nodes.node import keyfile

# The longest value of an S3 tag.
MAX_BYTES = 256
MAX_LISTED = 6
_FORMAT = re.compile(r"(1 (\w{32}) (\d+) (\d+) (\w+) f=([\w+]*) r=([\w+]*)) (\w{8})")


class Phase(StrEnum):
    """`CLAIMED` lasts while the instance that wrote the previous record may still object."""

    CLAIMED = "claimed"
    RUNNING = "running"
    STOPPED = "stopped"


@dataclass(frozen=True, kw_only=True)
class OwnerRecord:
    """The owner is the instance whose database contains `history` up to `position`."""

    history: UUID
    position: int
    written_s: int
    phase: Phase = Phase.RUNNING
    # The `short_id` of the histories that a claim takes for ended, and of those of known copies.
    follows: tuple[str, ...] = ()
    rejected: tuple[str, ...] = ()

    def encode(self) -> str:
        """One line, in the characters that an S3 tag allows."""
        follows, rejected = ("+".join(ids[:MAX_LISTED]) for ids in (self.follows, self.rejected))
        body = f"1 {self.history.hex} {self.position} {self.written_s} {self.phase}"
        body += f" f={follows} r={rejected}"
        return f"{body} {zlib.crc32(body.encode()):08x}"

    @classmethod
    def decode(cls, text: str) -> OwnerRecord:
        """Raises `ValueError` if the text is damaged or of a later version."""
        match = _FORMAT.fullmatch(text)
        if match is None or int(match[8], 16) != zlib.crc32(match[1].encode()):
            raise ValueError("not an owner record of version 1")
        return cls(
            history=UUID(match[2]),
            position=int(match[3]),
            written_s=int(match[4]),
            phase=Phase(match[5]),
            follows=tuple(filter(None, match[6].split("+"))),
            rejected=tuple(filter(None, match[7].split("+"))),
        )


def short_id(history: UUID) -> str:
    """How a record lists a history."""
    return history.hex[:8]


def record_name() -> str:
    """The name of the file or tag. Unrelated stores may share a location."""
    return f"objstore-owner-{keyfile.load(config().nodes.key_file).cluster}"
