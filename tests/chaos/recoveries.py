"""Fifty seeded sequences of faults and recoveries, on clusters of two and three hosts."""

from functools import partial

from tests.support.recovery_campaign import episodes_of, recovery_campaign

SEEDS = 50


def runs():
    return [(f"recovery-{seed}", partial(recoveries, seed=seed)) for seed in range(1, SEEDS + 1)]


def recoveries(home, *, seed):
    hosts, episodes = 2 + seed % 2, episodes_of(seed)
    with recovery_campaign(seed, hosts) as campaign:
        campaign.run(episodes)
        return f"{hosts} hosts, {', '.join(episodes)}: {len(campaign.model.versions)} versions read"
