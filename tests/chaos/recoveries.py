"""Fifty seeded sequences of faults and recoveries, on clusters of two and three hosts."""

import shutil
from functools import partial

from tests.support.recovery_campaign import episodes_of, recovery_campaign

SEEDS = 50


def runs():
    return [(f"recovery-{seed}", partial(recoveries, seed=seed)) for seed in range(1, SEEDS + 1)]


def recoveries(home, *, seed):
    hosts, episodes = 2 + seed % 2, episodes_of(seed)
    with recovery_campaign(seed, hosts) as campaign:
        try:
            campaign.run(episodes)
        except Exception:
            for host in campaign.cluster.hosts:
                logs = shutil.copytree(host.home / "logs", home / host.root.name)
                shutil.copy(host.home / "runner.log", logs)
            raise
        return f"{hosts} hosts, {', '.join(episodes)}: {len(campaign.model.versions)} versions read"
