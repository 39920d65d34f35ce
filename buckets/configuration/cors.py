"""Cross-origin resource sharing rules."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from typing import Self

from buckets.configuration.document import Document
from objstore_core.base.errors import InvalidRequest

METHODS = ("GET", "PUT", "POST", "DELETE", "HEAD")
MAX_RULES = 100
MAX_BYTES = 64 << 10


@dataclass(frozen=True, kw_only=True)
class CorsRule:
    allowed_origins: Sequence[str]
    allowed_methods: Sequence[str]
    allowed_headers: Sequence[str] = ()
    expose_headers: Sequence[str] = ()
    max_age_seconds: int | None = None
    id: str | None = None

    def __post_init__(self) -> None:
        if not self.allowed_origins or not self.allowed_methods:
            raise InvalidRequest("A CORS rule needs at least one origin and one method.")
        for method in self.allowed_methods:
            if method not in METHODS:
                raise InvalidRequest(f"The CORS method {method!r} is none of {', '.join(METHODS)}.")
        for text in (*self.allowed_origins, *self.allowed_headers, *self.expose_headers):
            if not (text and text.isascii() and text.isprintable()) or text.count("*") > 1:
                raise InvalidRequest(f"{text!r} must be printable ASCII with at most one wildcard.")
        if self.max_age_seconds is not None and not 0 <= self.max_age_seconds < 2**31:
            raise InvalidRequest("The maximum age must be between 0 and 2147483647 seconds.")
        if self.id is not None and not (len(self.id) <= 255 and self.id.isprintable()):
            raise InvalidRequest("A CORS rule's id has at most 255 printable characters.")

    def allows(self, origin: str, method: str, headers: Sequence[str]) -> bool:
        return (
            method in self.allowed_methods
            and _matches_any(self.allowed_origins, origin)
            and all(_matches_any(self.allowed_headers, name) for name in headers)
        )


@dataclass(frozen=True)
class CorsConfiguration(Document):
    KIND = "cors"

    rules: Sequence[CorsRule]

    def __post_init__(self) -> None:
        if not 1 <= len(self.rules) <= MAX_RULES:
            raise InvalidRequest(f"A CORS configuration must have 1 to {MAX_RULES} rules.")
        if len(self.dumps()) > MAX_BYTES:
            raise InvalidRequest(f"A CORS configuration has at most {MAX_BYTES} bytes.")

    def find(self, origin: str, method: str, headers: Sequence[str] = ()) -> CorsRule | None:
        """The first rule that allows the request."""
        return next((rule for rule in self.rules if rule.allows(origin, method, headers)), None)

    def dumps(self) -> str:
        return json.dumps([asdict(rule) for rule in self.rules])

    @classmethod
    def loads(cls, text: str, bucket: str) -> Self:
        return cls([CorsRule(**rule) for rule in json.loads(text)])


def _matches_any(patterns: Sequence[str], value: str) -> bool:
    value = value.lower()
    for pattern in patterns:
        start, star, end = pattern.lower().partition("*")
        if (
            value.startswith(start) and value[len(start) :].endswith(end)
            if star
            else value == start
        ):
            return True
    return False
