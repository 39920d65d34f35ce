"""An estimate in words, for the command and the dashboard."""

from __future__ import annotations

import math
from typing import Any

from objstore_core.base.wording import counted

LEFT_OUT = (
    "Failures are taken to be independent. Fire, power faults, a bad batch of disks, software"
    " faults and mistakes are left out, and are more likely than a small figure here."
)
_CAUSES = {
    "disks": "Too many disks fail before they are repaired",
    "sectors": "An unreadable sector in data without redundancy left",
    "first_copies": "Only the first copies of small objects are lost",
    "database": "The database is lost, with its last seconds of writes",
}


def odds(probability: float) -> str:
    """To two digits, which is more than the inputs justify."""
    if probability >= 0.01:
        return f"{probability * 100:.1f} %"
    if probability < 1e-12:
        return "less than 1 in a trillion"
    return f"1 in {float(f'{1 / probability:.2g}'):,.0f}"


def sections(report: dict[str, Any]) -> list[tuple[str, str, list[tuple[str, str]]]]:
    """Each has a title, a figure or none, and rows of a label and a value."""
    store, loss, downtime_s = report["store"], report["yearly_loss"], report["yearly_downtime_s"]
    causes = [
        (label, odds(report["causes"][name]) if name in report["causes"] else "unknown")
        for name, label in _CAUSES.items()
    ]
    downtime = "unknown, since objstore cannot tell whether the database fails over"
    if downtime_s is not None:
        downtime = f"{_time(downtime_s)} (availability {_rest(1 - report['availability'])})"
    found = [
        ("Chance of losing any data in a year", f"{odds(loss)} (durability {_rest(loss)})", causes),
        (
            "What would lower it most",
            "",
            [(one["change"], odds(one["yearly_loss"])) for one in report["for_durability"][:3]],
        ),
        ("Expected downtime in a year", downtime, []),
        (
            "What would shorten it most",
            "",
            [(n["change"], _time(n["yearly_downtime_s"])) for n in report["for_availability"][:3]],
        ),
        (
            "From this store",
            "",
            [
                ("Storage policies", ", ".join(store["policies"])),
                (
                    "Layout",
                    ", ".join(counted(store[f"{n}s"], n) for n in ("drive", "disk", "host")),
                ),
                ("Largest disk", f"{store['largest_disk_bytes'] / 1e9:,.0f} GB"),
                ("Repair rate", f"{store['repair_mb_s']:,.1f} MB/s ({store['repair_source']})"),
                ("Scrub interval", _time(store["scrub_period_s"])),
            ],
        ),
    ]
    return [one for one in found if one[1] or one[2]]


def _rest(share: float) -> str:
    """One minus the share, as a percentage that is never rounded up."""
    share = max(share, 1e-12)
    digits = max(1, math.floor(-math.log10(share)) - 1)
    return f"{math.floor((1 - share) * 10 ** (digits + 2)) / 10**digits:.{digits}f} %"


def _time(seconds: float) -> str:
    for unit, length in (("days", 86_400), ("hours", 3600), ("minutes", 60)):
        if seconds >= 2 * length:
            return f"{seconds / length:.3g} {unit}"
    return counted(round(seconds), "second")
