"""What a check of `objstore doctor` reports."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Finding:
    problem: str
    fix: str
    level: str = "error"
