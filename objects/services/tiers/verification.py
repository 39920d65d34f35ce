"""The part of `cluster verify` that reads remote copies."""

from __future__ import annotations

import time
from dataclasses import asdict, dataclass, field
from typing import Any

from objects import blocking
from objects.models import RemoteCopy
from objects.services.tiers import report, upkeep
from objects.tiers import copies
from objects.tiers.registered import checked_tier
from objstore_core.base import clock
from objstore_core.base.errors import TierUnavailable
from objstore_core.base.wording import counted
from storage_nodes.cluster.status_text import size_text

_MAX_LISTED = 1000


@dataclass
class Verification:
    """The fields are an interface: `cluster verify --json` prints them as `remote`."""

    copies: int = 0
    bytes: int = 0
    damaged: int = 0
    repairs_queued: int = 0
    findings: list[dict[str, Any]] = field(default_factory=list)
    # Tiers that could not be read to the end, with the reason.
    unreachable: dict[str, str] = field(default_factory=dict)

    @property
    def is_whole(self) -> bool:
        return not (self.damaged or self.unreachable)

    def lines(self) -> list[str]:
        """The result for people."""
        lines = [f"Remote copies: {self.copies}, {size_text(self.bytes)} read."]
        lines += [f"Tier {name} was not verified. {why}" for name, why in self.unreachable.items()]
        lines += [
            f"The copy of {one['bucket']}/{one['key']} (version {one['version_id']}) on tier"
            f" {one['tier']} is damaged: {one['error']}."
            + (" A repair is queued." if one["repair_queued"] else "")
            for one in self.findings
        ]
        if self.damaged > len(self.findings):
            lines.append(f"Not listed: {self.damaged - len(self.findings)} more.")
        return lines

    def verdict(self) -> str:
        """One sentence about remote copies that are not whole."""
        return (
            f"Verification of remote copies failed: {self.damaged} damaged,"
            f" {counted(len(self.unreachable), 'tier')} unreachable;"
            f" repairs queued: {self.repairs_queued}."
        )


def verify(tier_names: list[str], *, repair: bool, bytes_per_s: float | None) -> Verification:
    """Read every live copy on these tiers. Without `repair`, nothing is recorded or queued."""
    result, began = Verification(), clock.monotonic()

    def took(size: int) -> None:
        result.bytes += size
        if bytes_per_s:
            time.sleep(max(0.0, began + result.bytes / bytes_per_s - clock.monotonic()))

    for name in tier_names:
        try:
            if upkeep.live(name).exists():
                blocking.call(checked_tier, name)
            for copy in copies.paged(upkeep.live(name)):
                problem = ""
                for index in range(copy.chunks):
                    if problem := blocking.call(upkeep.verify_blob, copy, index):
                        break
                    took(copies.blob(copy, index)[1])
                _note(result, copy, problem, repair=repair)
        except TierUnavailable as error:
            result.unreachable[name] = error.message
    return result


def _note(result: Verification, copy: RemoteCopy, problem: str, *, repair: bool) -> None:
    result.copies += 1
    is_queued = repair and blocking.call(upkeep.record_verdict, copy, problem)
    if problem and upkeep.live(copy.tier_id).filter(id=copy.id).exists():
        result.damaged += 1
        result.repairs_queued += is_queued
        if len(result.findings) < _MAX_LISTED:
            copy.problem, copy.checked = problem, clock.now()
            result.findings.append(asdict(report.of_copy(copy)) | {"repair_queued": is_queued})
