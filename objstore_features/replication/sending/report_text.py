"""The report of a comparison, for a terminal."""

from collections.abc import Mapping
from typing import Any

from objstore_core.base.wording import counted
from objstore_core.django_helpers.commands import table

# The exit status of a command that found something to be missing or different.
DIFFERS = 3


def differs(report: Mapping[str, Any]) -> bool:
    return bool(report["problems"].keys() - {"extra", "pending", "note"})


def report_text(report: Mapping[str, Any]) -> str:
    problems = ", ".join(f"{name}: {count}" for name, count in report["problems"].items())
    versions = counted(report["compared"], "version")
    if report.get("mode") == "dry_run":
        summary = f"Listed {versions}; {problems or 'no problems found'}."
    else:
        summary = f"Compared {versions}; {problems or 'no differences'}."
    findings = report["findings"]
    names = [
        name
        for name in ("problem", "bucket", "key", "version", "detail")
        if any(name in one for one in findings)
    ]
    rows = [{name: one.get(name, "") for name in names} for one in findings]
    return f"{table(rows)}\n{summary}" if rows else summary
