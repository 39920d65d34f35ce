"""What `objstore doctor` says of a stopped store: the facts and the plan of its next start."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from objstore_core.base.config import Config
from objstore_site import locks
from objstore_site.home.drives import drive_paths
from objstore_site.processes import readiness
from objstore_site.startup import refusals, report
from objstore_site.startup.facts import Facts, Invocation
from objstore_site.startup.gathering import gather
from objstore_site.startup.planning import decide
from objstore_site.system.findings import Finding


@dataclass(frozen=True)
class Preview:
    """The start that these facts lead to."""

    facts: Facts

    @property
    def may_use_servers(self) -> bool:
        """False for a copy whose servers are the original's."""
        return not any(refusals.of_copy(self.facts.home.path, self.facts.home.copy))

    def findings(self) -> dict[str, list[Finding]]:
        """In the form of the doctor's other checks."""
        plan, found = decide(self.facts), report.describe_facts(self.facts)
        level = "error" if plan.refusal else "info"
        return {
            "facts": [Finding(f"{subject}: {text}", "", "info") for subject, text in found],
            "start": [Finding(text, "", level) for text in report.describe_plan(plan)],
        }

    def lines(self) -> Iterator[str]:
        """For people."""
        yield "The store is stopped. A start would find this:"
        for subject, text in report.describe_facts(self.facts):
            yield f"  {subject:9} {text}"
        yield "\nA start would do this:"
        for number, text in enumerate(report.describe_plan(decide(self.facts)), 1):
            yield f"{number:4}. {text}"


def of(config: Config, drives: Sequence[str]) -> Preview | None:
    """None if the store runs, or consists of single roles and has no runner."""
    has_runner = locks.has_runner(config.home)
    if has_runner or any(readiness.is_running(config, role) for role in readiness.ROLES):
        return None
    if has_runner is None and config.database.url and not drives:
        return None
    if "DATABASE_URL" not in config.explicit:
        # A stopped member's commands borrow the address of another host's server.
        config = replace(config, database=replace(config.database, url=""))
    facts = gather(config, Invocation(drives=tuple(drive_paths(drives))))
    # The start has its own environment, which this shell need not share.
    return Preview(replace(facts, keys=replace(facts.keys, has_secret=True)))
