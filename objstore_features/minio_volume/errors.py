"""Why a volume is refused, and why a part of one cannot be read."""

from collections.abc import Iterator
from contextlib import contextmanager
from enum import StrEnum

import msgspec
from cryptography.exceptions import InvalidTag


class Refusal(StrEnum):
    NOT_A_VOLUME = "not-a-volume"
    UNKNOWN_FORMAT = "unknown-format"
    OLD_FORMAT = "old-format"
    PLAIN_FILES = "plain-files"
    MIXED_DRIVES = "mixed-drives"
    TOO_FEW_DRIVES = "too-few-drives"
    MISSING_POOL = "missing-pool"
    SEVERAL_HOSTS = "several-hosts"
    KES = "kes"
    KEY_MISSING = "key-missing"
    WRONG_KEY = "wrong-key"
    DAMAGED = "damaged"


class Reason(StrEnum):
    SSE_C = "sse-c"
    TIERED = "tiered"
    TOO_FEW_SHARDS = "too-few-shards"
    TIE = "tie"
    UNKNOWN_FORMAT = "unknown-format"
    OLD_FORMAT = "old-format"
    KES = "kes"
    KEY_MISSING = "key-missing"
    WRONG_KEY = "wrong-key"
    DAMAGED = "damaged"
    TOO_MANY_VERSIONS = "too-many-versions"
    DRIVE_ERROR = "drive-error"
    STRAY_FILE = "stray-file"


class VolumeRefused(Exception):
    """The drives cannot be read as a whole."""

    def __init__(self, refusal: Refusal, message: str) -> None:
        super().__init__(message)
        self.refusal = refusal


class Unreadable(Exception):
    """Raised by a read. A walk reports it as the `problem` of a key or version, and goes on."""

    def __init__(self, reason: Reason, message: str) -> None:
        super().__init__(message)
        self.reason = reason


@contextmanager
def decoding(what: str) -> Iterator[None]:
    """Reports the errors of parsers and ciphers as damage to `what`."""
    try:
        yield
    except InvalidTag:
        raise Unreadable(Reason.DAMAGED, f"{what} failed authentication.") from None
    except (ValueError, LookupError, RecursionError, msgspec.DecodeError) as error:
        raise Unreadable(Reason.DAMAGED, f"{what} is damaged: {error}.") from None
