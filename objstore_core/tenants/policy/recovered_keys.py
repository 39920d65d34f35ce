"""The key of the second object where two histories wrote one key, and what restricts it."""

from __future__ import annotations

import re
from uuid import UUID

from objstore_core.tenants.policy.patterns import Context, Patterns

RECOVERED = ".recovered-"
_SUFFIX = re.compile(re.escape(RECOVERED) + r"[0-9a-f]{8}\Z")
_HEAD_BYTES, _TAIL_BYTES = 824, 200
# Each end of a shortened key may also lose part of a character.
_PARTIAL_BYTES = 3


def name(key: str, version: UUID) -> str:
    """A key that would be too long is cut in the middle, because policies mostly name its ends."""
    whole = key + RECOVERED + version.hex[-8:]
    if len(data := whole.encode()) <= _HEAD_BYTES + _TAIL_BYTES:
        return whole
    return "".join(_ends(data, 0))


def may_match_original(patterns: Patterns, resource: str, context: Context) -> bool:
    """Whether the patterns cover the original key, whatever may have been cut out of it."""
    original, is_recovered = _SUFFIX.subn("", resource)
    bucket, _, key = resource.partition("/")
    data = key.encode(errors="replace")
    if not is_recovered or len(data) < _HEAD_BYTES + _TAIL_BYTES - 2 * _PARTIAL_BYTES:
        return patterns.matches(original, context)
    head, tail = _ends(data, _PARTIAL_BYTES)
    return patterns.may_match(f"{bucket}/{head}", _SUFFIX.sub("", tail))


def _ends(key: bytes, margin_bytes: int) -> tuple[str, str]:
    head, tail = key[: _HEAD_BYTES - margin_bytes], key[margin_bytes - _TAIL_BYTES :]
    return head.decode(errors="ignore"), tail.decode(errors="ignore")
