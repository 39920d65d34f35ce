"""The store's risk as it is, and as it would be after each of a few changes. Callers authorize."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import asdict, dataclass, replace
from typing import Any
from uuid import NAMESPACE_OID, UUID, uuid5

from objects.services.reports import availability
from objects.services.reports.risk import model
from objects.services.reports.risk.facts import Facts
from objects.services.reports.risk.model import YEAR_S, Assumptions, Layout
from objstore_core.base.config import config
from storage_nodes.cluster.members import Database, Mode
from storage_nodes.cluster.placement import in_group, place
from storage_nodes.cluster.tolerance import losses_by_unit, losses_survived
from storage_nodes.policy import MAX_WIDTH, StoragePolicy, policy

_SAMPLES = [uuid5(NAMESPACE_OID, str(number)) for number in range(64)]
# The packs of one policy that each host is taken to have open or waiting, at any time.
_PACKS_PER_HOST = 8
_WORTHWHILE = 0.9


@dataclass(frozen=True, kw_only=True)
class Scenario:
    facts: Facts
    stated: Assumptions
    # The disks that have every commit, and whether one takes over. None for an external database.
    database_copies: int | None
    fails_over: bool | None
    hosts: int
    essential_hosts: int

    def rates(self) -> dict[str, float]:
        """Losses in a year, by their cause."""
        rates = dict.fromkeys(("disks", "sectors", "first_copies"), 0.0)
        used = {*self.facts.policies, *(one.policy for one in self.facts.stored)}
        for group in {one.group for one in used}:
            width = max(one.width for one in used if one.group == group)
            for cause, rate in zip(rates, self._of_group(group, width), strict=True):
                rates[cause] += rate
        if files := self.facts.unconverted:
            added = model.loss_rates([files], len(files.shape), YEAR_S, YEAR_S, self.stated)
            rates["disks"] += added.by_disks
            rates["sectors"] += added.by_sectors
        if self.database_copies is not None:
            window_s = self.stated.replacement_h * 3600
            rates["database"] = model.overlap_rate(self.database_copies, window_s, self.stated)
        return rates

    def loss(self) -> float:
        return model.probability(sum(self.rates().values()))

    def downtime_s(self) -> float | None:
        if self.fails_over is None:
            return None
        hosts = self.hosts, self.essential_hosts
        return model.downtime_s(*hosts, self.stated, fails_over=self.fails_over)

    def _of_group(self, group: str, width: int) -> tuple[float, float, float]:
        facts, sizes = self.facts, self.facts.disk_sizes(group)
        stored = [one for one in facts.stored if one.policy.group == group]
        settled = [one.layout for one in stored if not one.is_staged]
        staged, acknowledged = [one.layout for one in stored if one.is_staged], []
        policies = [one for one in facts.policies if one.group == group and sizes]
        for rules in policies:
            size_bytes = sum(sizes) / len(policies) * rules.needed / rules.width
            segments = max(1, size_bytes / config().coding.segment_size)
            fits = len(in_group(facts.drives, rules)) >= rules.width
            settled += self._placed(rules if fits else rules.staged(), segments, size_bytes)
            copies, packs = rules.staged(), _PACKS_PER_HOST * self.hosts
            staged += self._placed(copies, packs, 0)
            if facts.policies[rules]:
                acknowledged += self._placed(replace(copies, width=rules.copies_fast), packs, 0)
        disks = max([len(sizes), *(len(one.layout.shape) for one in stored)])

        def rates(layouts: list[Layout], window_s: float) -> model.Rates:
            return model.loss_rates(layouts, disks, window_s, facts.scrub_s, self.stated)

        def added(layouts: list[Layout], others: list[Layout], window_s: float) -> float:
            """A failure that loses both kinds of data counts once."""
            return max(0, sum(rates(layouts + others, window_s)) - sum(rates(others, window_s)))

        repair_s, lag_s = facts.repair_s(group, width, self.stated), config().packing.seal_after_s
        early = added(staged, settled, repair_s) + added(acknowledged, settled + staged, lag_s)
        return *rates(settled, repair_s), early

    def _placed(self, rules: StoragePolicy, segments: float, size_bytes: float) -> list[Layout]:
        """Where new segments would go."""
        disks = {one.id: one.disk for one in self.facts.drives}
        placements = (place(self.facts.drives, rules, sample) for sample in _SAMPLES)
        held = (Counter(disks[drive] for drive in one).values() for one in placements)
        shapes = Counter(tuple(sorted(one, reverse=True)) for one in held)
        return [
            Layout(
                shape, rules.needed, segments * n / len(_SAMPLES), size_bytes * n / len(_SAMPLES)
            )
            for shape, n in shapes.items()
            if sum(shape) >= rules.needed
        ]


def of_store(stated: Assumptions) -> dict[str, Any]:
    """The keys are an interface: `cluster durability --json` and REST return them."""
    now = _present(stated)
    facts, rates, loss, downtime_s = now.facts, now.rates(), now.loss(), now.downtime_s()
    changes = [(text, one.loss(), one.downtime_s() or 0.0) for text, one in _changes(now)]
    return {
        "yearly_loss": loss,
        "causes": {cause: model.probability(rate) for cause, rate in rates.items()},
        "yearly_downtime_s": downtime_s,
        "availability": None if downtime_s is None else 1 - downtime_s / YEAR_S,
        "for_durability": [
            {"change": text, "yearly_loss": after}
            for text, after, _ in sorted(changes, key=lambda one: one[1])
            if after < loss * _WORTHWHILE
        ],
        "for_availability": [
            {"change": text, "yearly_downtime_s": after}
            for text, _, after in sorted(changes, key=lambda one: one[2])
            if after < (downtime_s or 0) * _WORTHWHILE
        ],
        "store": {
            "policies": sorted(one.name for one in facts.policies),
            "drives": len(facts.drives),
            "disks": len({one.disk for one in facts.drives}),
            "hosts": now.hosts,
            "largest_disk_bytes": max((one.size_bytes for one in facts.drives), default=0),
            "repair_mb_s": facts.repair_mb_s,
            "repair_source": facts.repair_source,
            "scrub_period_s": facts.scrub_s,
            "database_copies": now.database_copies,
        },
        "assumptions": asdict(stated),
    }


def of_version(version_id: UUID) -> dict[str, Any]:
    """The disks whose loss its data survives, and its yearly risk. None if it has no shards."""
    stated = Assumptions()
    facts = Facts.read(stated, version_id)
    if not facts.stored:
        return {"spare_disks": None, "yearly_loss": None}
    layouts, disks = [one.layout for one in facts.stored], len({one.disk for one in facts.drives})
    repair_s = max(facts.repair_s(one.group, one.width, stated) for one, _ in facts.stored)
    rates = model.loss_rates(layouts, disks, repair_s, facts.scrub_s, stated)
    spare = min(
        losses_survived(Counter(dict(enumerate(one.shape))), sum(one.shape) - one.needed)
        for one in layouts
    )
    return {"spare_disks": spare, "yearly_loss": model.probability(sum(rates))}


def _present(stated: Assumptions) -> Scenario:
    facts, service = Facts.read(stated), availability.current()
    # Members that run on one machine are one host.
    members, hosts = service.members, len({one.host for one in facts.drives}) or 1
    fails_over = members.host_loss()[0] and hosts >= 3
    standbys = sum(one.database is Database.SYNCHRONOUS for one in members.hosts)
    needs_every_host = (fails_over and not service.survives_a_host) or any(
        losses_by_unit(facts.drives, rules, [lambda one: one.host]) == [0]
        for rules in facts.policies
    )
    return Scenario(
        facts=facts,
        stated=stated,
        database_copies=None if members.mode is Mode.EXTERNAL else min(1 + standbys, hosts),
        fails_over=fails_over,
        hosts=hosts,
        essential_hosts=hosts if needs_every_host else 0 if fails_over else 1,
    )


def _changes(now: Scenario) -> Iterator[tuple[str, Scenario]]:
    facts, stated = now.facts, now.stated

    def with_facts(**changes: Any) -> Scenario:
        return replace(now, facts=replace(facts, **changes))

    def assuming(**changes: float) -> Scenario:
        return replace(now, stated=replace(stated, **changes))

    def clustered(one: Scenario) -> Scenario:
        hosts = max(3, one.hosts)
        return replace(one, database_copies=3, fails_over=True, hosts=hosts, essential_hosts=0)

    cluster = "Spread the store over three or more healthy hosts, with high availability"
    lacks_cluster = now.fails_over is not None and now.essential_hosts > 0
    if len({one.disk for one in facts.drives}) < len(facts.drives):
        apart = with_facts(drives=[replace(one, device=None) for one in facts.drives], stored=[])
        yield "Give each drive a disk of its own", apart
        if lacks_cluster:
            yield f"{cluster} and a disk for each drive", clustered(apart)
    elif lacks_cluster:
        yield cluster, clustered(now)
    yield "Let repair and re-encoding finish", with_facts(stored=[], is_repair_paused=False)
    if facts.unconverted:
        yield "Convert MinIO's volume", with_facts(unconverted=None)
    if facts.drives:
        spare = replace(facts.drives[-1], id=facts.drives[-1].id + 1, device=None)
        yield "Add a disk", with_facts(drives=[*facts.drives, spare])
    for rules in facts.policies:
        better = _with_more_parity(rules)
        policies = {better if one == rules else one: fast for one, fast in facts.policies.items()}
        stored = [one for one in facts.stored if one.policy != rules]
        text = f"Store the data of {rules.name} as {better.name}"
        yield text, with_facts(policies=policies, stored=stored)
    strict = dict.fromkeys(facts.policies, False)
    yield "Set the buckets' write quorum to strict", with_facts(policies=strict)
    yield "Repair twice as fast", with_facts(repair_mb_s=2 * facts.repair_mb_s)
    yield "Scrub twice as often", with_facts(scrub_s=facts.scrub_s / 2)
    yield "Replace a disk in half the time", assuming(replacement_h=stated.replacement_h / 2)
    yield "Bring a host back in half the time", assuming(outage_h=stated.outage_h / 2)
    yield "Halve the outages of hosts", assuming(host_outages=stated.host_outages / 2)


def _with_more_parity(rules: StoragePolicy) -> StoragePolicy:
    name = f"ec-{rules.needed - 1}-{rules.parity + 1}"
    if rules.needed <= 2:
        name = f"rep-{min(rules.parity + 2, MAX_WIDTH)}"
    return policy(name).in_group(rules.group)
