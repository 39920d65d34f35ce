"""A bucket's Intelligent-Tiering configurations, which opt objects in to the archive levels."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from typing import Self

from buckets.access_levels import ARCHIVE, DEEP_ARCHIVE
from buckets.configuration.document import Document, is_xml_text
from buckets.configuration.tags import tag_dict
from objstore_core.base.errors import InvalidArgument, TooManyConfigurations

MAX_RULES = 1000
MAX_TAGS = 10
MAX_PREFIX_BYTES = 1024
MIN_DAYS = {ARCHIVE: 90, DEEP_ARCHIVE: 180}
MAX_DAYS = 730

_ID = re.compile(r"[A-Za-z0-9._-]{1,64}")


@dataclass(frozen=True, kw_only=True)
class ArchiveRule:
    """What S3 calls one configuration. The days count from the last read."""

    id: str
    enabled: bool = True
    prefix: str | None = None
    tags: dict[str, str] = field(default_factory=dict)
    archive_days: int | None = None
    deep_archive_days: int | None = None

    def __post_init__(self) -> None:
        if not _ID.fullmatch(self.id):
            raise InvalidArgument(
                "An id has 1 to 64 letters, digits, periods, hyphens or underscores.", field="id"
            )
        prefix = self.prefix or ""
        if not is_xml_text(prefix) or len(prefix.encode()) > MAX_PREFIX_BYTES:
            raise InvalidArgument(
                "A prefix has at most 1,024 bytes and no control characters.", field="prefix"
            )
        if len(tag_dict(self.tags.items())) > MAX_TAGS:
            raise InvalidArgument(f"A filter has at most {MAX_TAGS} tags.", field="tags")
        if not self.days:
            raise InvalidArgument("Give the days of at least one archive tier.")
        for level, days in self.days.items():
            if not MIN_DAYS[level] <= days <= MAX_DAYS:
                raise InvalidArgument(
                    f"The days of the {level.replace('_', ' ')} tier must be between"
                    f" {MIN_DAYS[level]} and {MAX_DAYS}.",
                    field=f"{level}_days",
                )
        if self.deep_archive_days and self.deep_archive_days <= (self.archive_days or 0):
            raise InvalidArgument(
                "The deep archive tier needs more days than the archive tier.",
                field="deep_archive_days",
            )

    @property
    def days(self) -> dict[str, int]:
        """By level."""
        given = {ARCHIVE: self.archive_days, DEEP_ARCHIVE: self.deep_archive_days}
        return {level: days for level, days in given.items() if days is not None}

    def applies_to(self, key: str, tags: Mapping[str, str]) -> bool:
        return (
            self.enabled and key.startswith(self.prefix or "") and self.tags.items() <= tags.items()
        )


@dataclass(frozen=True)
class ArchiveRules(Document):
    KIND = "intelligent_tiering"

    rules: Sequence[ArchiveRule]

    def __post_init__(self) -> None:
        if len(self.rules) > MAX_RULES:
            raise TooManyConfigurations()
        if len({rule.id for rule in self.rules}) < len(self.rules):
            raise InvalidArgument("Two configurations have the same id.", field="id")
        object.__setattr__(self, "rules", sorted(self.rules, key=lambda rule: rule.id))

    def days_for(self, key: str, tags: Mapping[str, str]) -> dict[str, int]:
        """After how many days each archive level is due. Among several rules, the earliest wins."""
        earliest: dict[str, int] = {}
        for rule in self.rules:
            if rule.applies_to(key, tags):
                for level, days in rule.days.items():
                    earliest[level] = min(days, earliest.get(level, days))
        return earliest

    def dumps(self) -> str:
        return json.dumps([asdict(rule) for rule in self.rules], sort_keys=True)

    @classmethod
    def loads(cls, text: str, bucket: str) -> Self:
        return cls([ArchiveRule(**rule) for rule in json.loads(text)])
