"""Why a gateway is not ready, for programs. `/ready` sends the code in a response header."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

HEADER = "x-objstore-not-ready"
# On `/health`: the UUID of the store that answers.
STORE_HEADER = "x-objstore-cluster"


class ReadinessCode(StrEnum):
    GATEWAY_UNREACHABLE = "gateway-unreachable"
    DATABASE_OUTDATED = "database-outdated"
    ISOLATED = "isolated"
    CATCHING_UP = "catching-up"
    DATABASE_UNREACHABLE = "database-unreachable"
    MASTER_KEY = "master-key"
    TOO_FEW_DRIVES = "too-few-drives"
    WRITE_TEST_FAILED = "write-test-failed"
    BEING_REPLACED = "being-replaced"
    # A gateway of another release sent no code, or a new one.
    UNKNOWN = "unknown"

    @classmethod
    def _missing_(cls, _value: object) -> ReadinessCode:
        return cls.UNKNOWN


@dataclass(frozen=True)
class NotReady:
    """A code to branch on, and the text to show."""

    code: ReadinessCode
    text: str
