"""The durability model, against a published calculation and a simulation."""

import math
import random
from collections import Counter
from dataclasses import replace
from itertools import permutations
from uuid import UUID

import pytest

from objects.services.reports.risk import text
from objects.services.reports.risk.estimate import Scenario
from objects.services.reports.risk.facts import Facts
from objects.services.reports.risk.model import YEAR_S, Assumptions, Layout, loss_rates
from objstore_core.base.errors import InvalidArgument
from storage_nodes.cluster.inventory import DriveView
from storage_nodes.policy import policy


@pytest.mark.parametrize(("fatal", "published"), [(2, 4.105e-4), (3, 1.5e-7), (4, 3.082e-11)])
def test_backblazes_table_is_reproduced_but_for_its_fixed_periods(fatal, published):
    """Of r failures within one repair time, one case in r falls into a single fixed period."""
    layout = Layout((1,) * 6, 7 - fatal, 1, 0)

    rates = loss_rates([layout], 6, 86_400, 0, Assumptions(failure_percent=10))

    assert rates.by_disks / fatal == pytest.approx(published, rel=0.002)


@pytest.mark.parametrize(
    ("shape", "needed"), [((1, 1, 1), 2), ((2, 1, 1, 1), 3), ((1, 1, 1, 1), 2)]
)
def test_a_simulation_loses_data_as_often(shape, needed):
    chance, disks, count, years, repair, scrub = random.Random(1), 8, 6, 5000, 0.02, 0.2
    spare, down, now, losses = sum(shape) - needed, {}, 0.0, Counter()
    placements = [
        dict(zip(one, shape, strict=True)) for one in permutations(range(disks), len(shape))
    ]
    while (now := now + chance.expovariate(disks)) < years:
        down = {disk: since for disk, since in down.items() if now - since < repair}
        if (failed := chance.randrange(disks)) in down:
            continue
        down[failed], missing = now, []
        for held in chance.choices(placements, k=count):  # anew, to average over all of them
            lost = sum(held.get(disk, 0) for disk in down)
            missing += [lost] if failed in held and lost - held[failed] <= spare else []
        if any(lost > spare for lost in missing):
            losses["disks"] += 1
        elif any(chance.expovariate(1) < chance.uniform(0, scrub) for n in missing if n == spare):
            losses["sectors"] += 1

    stated = Assumptions(failure_percent=100, bad_sectors=1)
    layout = Layout(shape, needed, count, count * 1e12)
    rates = loss_rates([layout], disks, repair * YEAR_S, scrub * YEAR_S, stated)
    assert rates == pytest.approx((losses["disks"] / years, losses["sectors"] / years), rel=0.25)


def three_hosts(**shared):
    common = {"uuid": None, "state": "active", "weight": 1, "socket": None, "node_state": "up"}
    common |= {"size_bytes": 8e12, "free_bytes": 8e12, "trash_bytes": 0, "group": "default"}
    places = [
        {"device": n, "node": UUID(int=n % 3), "zone": n % 3, "address": "", "host": str(n % 3)}
        for n in range(12)
    ]
    facts = Facts(
        drives=[DriveView(id=n, **common, **one | shared) for n, one in enumerate(places, 1)],
        stored=[],
        policies={policy("ec-6-3"): True},
        repair_mb_s=25,
        repair_source="assumed",
        scrub_s=30 * 86_400,
        is_repair_paused=False,
    )
    cluster = {"database_copies": 3, "fails_over": True, "hosts": 3, "essential_hosts": 0}
    return Scenario(facts=facts, stated=Assumptions(), **cluster)


def test_the_manuals_cluster_meets_both_goals_and_one_disk_or_database_does_not():
    cluster = three_hosts()

    assert all(cluster.rates().values())
    assert cluster.loss() < 1e-6
    assert cluster.downtime_s() < 1e-4 * YEAR_S
    for poor in (three_hosts(device=1, host="one"), replace(cluster, database_copies=1)):
        assert text.odds(poor.loss()) == "2.0 %"


@pytest.mark.parametrize("value", [-1, 101, math.nan, math.inf])
def test_an_impossible_assumption_is_refused(value):
    with pytest.raises(InvalidArgument, match="Percent of disks"):
        Assumptions(failure_percent=value)
