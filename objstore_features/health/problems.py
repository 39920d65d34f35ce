"""One problem of a store, with its code, its cause and its remedy."""

from __future__ import annotations

import re
import zlib
from dataclasses import asdict, dataclass
from enum import StrEnum

from objstore_core.base import pasteable
from objstore_features.health.codes import KINDS, Kind

_COMMAND = re.compile("`(objstore [^`]+)`")


class State(StrEnum):
    """From best to worst."""

    HEALTHY = "healthy"
    WARNING = "warning"
    DEGRADED = "degraded"
    UNAVAILABLE = "unavailable"
    STOPPED = "stopped"

    @property
    def rank(self) -> int:
        return list(State).index(self)


@dataclass(frozen=True)
class Problem:
    """`level` is the state that this problem puts the store in.

    `subject` tells problems of one code apart, and stays the same while the figures change.
    """

    level: State
    problem: str
    fix: str
    code: str = "other"
    subject: str = ""

    @property
    def kind(self) -> Kind:
        return KINDS.get(self.code, KINDS["other"])

    @property
    def key(self) -> str:
        """Identifies the problem from its first message to its all-clear."""
        return self.code if self.kind.ignores_subject else self.acknowledgement_key

    @property
    def acknowledgement_key(self) -> str:
        return f"{self.code}:{self.subject}" if self.subject else self.code

    @property
    def advice(self) -> str:
        """`fix`, with a command if it names none."""
        if _COMMAND.search(self.fix):
            return self.fix
        return f"{self.fix} See `objstore {self.kind.command}`.".strip()

    @property
    def command(self) -> str:
        return str(_COMMAND.findall(pasteable.text(self.advice))[0])

    @property
    def is_choice(self) -> bool:
        """Whether it can be acknowledged. Nothing worse than a warning can."""
        return self.kind.is_choice and self.level is State.WARNING

    def to_dict(self) -> dict[str, str]:
        """The keys are an interface."""
        return asdict(self) | {"fix": self.advice, "command": self.command}


def subject_of(text: str) -> str:
    """For problems that only their wording tells apart. Figures and plurals are left out."""
    words = re.sub(r"(?<![\w-])\d[\d.,]*|s\b", "", text)
    return f"{zlib.crc32(words.encode(errors='replace')):08x}"


def level_of(is_critical: bool) -> State:
    return State.DEGRADED if is_critical else State.WARNING
