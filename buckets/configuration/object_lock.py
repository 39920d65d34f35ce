"""The default retention of a bucket with object lock."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass
from datetime import datetime, timedelta
from typing import Self

from buckets.configuration.document import Document
from objstore_core.base.errors import InvalidArgument, InvalidRetentionPeriod

GOVERNANCE = "GOVERNANCE"
COMPLIANCE = "COMPLIANCE"
MODES = (GOVERNANCE, COMPLIANCE)
MAX_YEARS = 100
MAX_DAYS = 36_500


@dataclass(frozen=True)
class DefaultRetention(Document):
    KIND = "object_lock"

    mode: str
    days: int | None = None
    years: int | None = None

    def __post_init__(self) -> None:
        if self.mode not in MODES:
            raise InvalidArgument(f"The mode is {GOVERNANCE} or {COMPLIANCE}.", field="mode")
        if (self.days is None) == (self.years is None):
            raise InvalidArgument("Give the retention either in days or in years.", field="days")
        if not (0 < (self.days or 0) <= MAX_DAYS or 0 < (self.years or 0) <= MAX_YEARS):
            raise InvalidRetentionPeriod(
                f"A default retention is 1 to {MAX_DAYS} days, or 1 to {MAX_YEARS} years."
            )

    def until(self, written: datetime) -> datetime:
        if self.years is None:
            return written + timedelta(days=self.days or 0)
        # From the first of the month, so that 29 February leads to 1 March.
        month = written.replace(year=written.year + self.years, day=1)
        return month + timedelta(days=written.day - 1)

    def dumps(self) -> str:
        return json.dumps(asdict(self))

    @classmethod
    def loads(cls, text: str, bucket: str) -> Self:
        return cls(**json.loads(text))
