"""Thirty seeded everyday accidents, on stores of one, two and four disks."""

from functools import partial

from tests.support.accident_host import in_mount_namespace

SEEDS = 30


def runs():
    return [(f"accident-{seed}", partial(accident, seed=seed)) for seed in range(1, SEEDS + 1)]


def accident(home, *, seed):
    return in_mount_namespace("tests.support.accident_campaign", seed)
