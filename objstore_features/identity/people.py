"""What a source says about a person."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime

MAX_GROUPS = 1024


@dataclass(frozen=True, kw_only=True)
class Person:
    """The fields are those of `ExternalAccount`."""

    external_id: str
    subject: str
    name: str
    as_of: datetime
    groups: tuple[str, ...] = ()
    # The DN of each group, by the directory's id for it.
    group_ids: dict[str, str] = field(default_factory=dict)
    claimed_policies: tuple[str, ...] = ()
    claims: dict[str, list[str] | None] = field(default_factory=dict)
    is_disabled: bool = False
    # The DN as the directory spells it.
    bind_name: str = ""
    # Group bases in which the directory shows no group at all, so that `groups` proves nothing.
    empty_bases: tuple[str, ...] = ()
    # Why some of `groups` are those of an earlier answer.
    problems: tuple[str, ...] = ()
