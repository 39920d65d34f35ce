"""Decides from pytest's report whether a successful run tested everything that it selected."""

from pathlib import Path
from xml.etree import ElementTree

# Tests of code for another processor, which no installation can make run.
OTHER_PROCESSOR = ("this processor has no AVX", "no code for ")


def evaluate(report: Path) -> tuple[str, str]:
    """Return the part's status and a description."""
    try:
        root = ElementTree.parse(report).getroot()
    except OSError, ElementTree.ParseError:
        return "failed", "pytest wrote no readable report"
    if failures := root.findall(".//failure") + root.findall(".//error"):
        return "failed", f"{len(failures)} failed"
    reasons = [skip.get("message", "") for skip in root.iter("skipped")]
    passed = len(root.findall(".//testcase")) - len(reasons)
    if missing := [reason for reason in reasons if not reason.startswith(OTHER_PROCESSOR)]:
        return "skipped", f"{passed} passed, {len(missing)} skipped: {' '.join(missing[0].split())}"
    if not passed:
        return "failed", "no test ran"
    note = f", {len(reasons)} for another processor" if reasons else ""
    return "passed", f"{passed} passed{note}"
