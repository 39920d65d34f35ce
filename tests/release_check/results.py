"""The results of one commit's parts: a file for each, and their table."""

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from pathlib import Path


@dataclass(frozen=True)
class Result:
    status: str = "not run"
    detail: str = ""
    duration_s: int | None = None

    @property
    def passed(self) -> bool:
        return self.status == "passed"


def load(directory: Path, name: str) -> Result:
    """Return the saved result. A part whose file is missing or incomplete has not run."""
    try:
        return Result(**json.loads((directory / f"{name}.json").read_text()))
    except FileNotFoundError, ValueError:
        return Result()


def save(directory: Path, name: str, result: Result) -> None:
    """Replace the part's result."""
    (directory / f"{name}.json").write_text(json.dumps(asdict(result)))


def table(results: Mapping[str, Result]) -> str:
    """Format a row for each part."""
    rows = [("Part", "Result", "Time", "Detail")]
    for name, result in results.items():
        seconds = result.duration_s
        duration = "" if seconds is None else f"{seconds // 60}:{seconds % 60:02}"
        rows.append((name, result.status, duration, result.detail))
    width = max(len(row[0]) for row in rows)
    return "\n".join(
        f"{name:{width}}  {status:11}  {duration:>5}  {detail}".rstrip()
        for name, status, duration, detail in rows
    )
