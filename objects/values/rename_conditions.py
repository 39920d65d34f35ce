"""The conditions on the source and on the destination of a rename. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from objects.values.conditions import names
from objstore_core.base.errors import PreconditionFailed


@dataclass(frozen=True, kw_only=True, slots=True)
class RenameConditions:
    """What must hold of one key. ETags are header texts, and take precedence over dates."""

    if_match: str | None = None
    if_none_match: str | None = None
    if_modified_since: datetime | None = None
    if_unmodified_since: datetime | None = None

    def check(self, etag: str, last_modified: datetime, header_prefix: str = "") -> None:
        """Raise `PreconditionFailed` unless they hold of this object."""
        if self.if_match is not None:
            if not names(self.if_match, etag):
                raise PreconditionFailed(condition=f"{header_prefix}If-Match")
        elif self.if_unmodified_since and last_modified > self.if_unmodified_since:
            raise PreconditionFailed(condition=f"{header_prefix}If-Unmodified-Since")
        if self.if_none_match is not None:
            if names(self.if_none_match, etag):
                raise PreconditionFailed(condition=f"{header_prefix}If-None-Match")
        elif self.if_modified_since and last_modified <= self.if_modified_since:
            raise PreconditionFailed(condition=f"{header_prefix}If-Modified-Since")

    def check_absent(self) -> None:
        """The same for a key that has no object."""
        if self.if_match is not None:
            raise PreconditionFailed(condition="If-Match")
        if self.if_modified_since and self.if_none_match is None:
            raise PreconditionFailed(condition="If-Modified-Since")


ALWAYS = RenameConditions()
NO_OVERWRITE = RenameConditions(if_none_match="*")
