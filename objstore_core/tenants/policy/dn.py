"""Distinguished names (RFC 4514) in one spelling, so that they can be compared as text."""

from __future__ import annotations

import re
import unicodedata

from objstore_core.base.errors import ValidationError

MAX_LENGTH = 1024
_PAIR = re.compile(r"\s*([A-Za-z][A-Za-z0-9-]*|[0-9.]+)\s*=((?:[^\\,+]|\\.)+)(,|\+|\Z)", re.S)
_ESCAPE = re.compile(rb"\\([0-9A-Fa-f]{2}|.)", re.S)
_SPECIAL = re.compile(r'^#|[\\,+";<>\x00-\x1f]')


def normalize(text: str) -> str:
    """Lower case, without insignificant spaces, and with special characters as hex escapes."""
    invalid = ValidationError(f"{text[:200]!r} is not a DN such as cn=staff,dc=example,dc=org.")
    if len(text) > MAX_LENGTH:
        raise ValidationError(f"A DN has at most {MAX_LENGTH} characters.")
    components: list[list[str]] = []
    position, separator = 0, ","
    while separator:
        if not (match := _PAIR.match(text, position)):
            raise invalid
        if separator == ",":
            components.append([])
        try:
            components[-1].append(f"{match[1].lower()}={_value(match[2])}")
        except ValueError:
            raise invalid from None
        position, separator = match.end(), match[3]
    return ",".join("+".join(sorted(pairs)) for pairs in components)


def is_within(name: str, base: str) -> bool:
    """Both must be normalized."""
    return name == base or name.endswith(f",{base}")


def _value(escaped: str) -> str:
    def unescape(match: re.Match[bytes]) -> bytes:
        return bytes([int(match[1], 16)]) if len(match[1]) == 2 else match[1]

    text = _ESCAPE.sub(unescape, escaped.encode()).decode()
    if not (text := re.sub(" +", " ", unicodedata.normalize("NFC", text.lower())).strip(" ")):
        raise ValueError("empty value")
    return _SPECIAL.sub(lambda match: f"\\{ord(match[0]):02x}", text)
