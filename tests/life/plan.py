"""The order of a life's steps."""

import random

STEPS = (
    "convert", "converted", "fill", "prune", "bad-sector", "bad-page", "drill", "add-disk",
    "lose-disk", "grow",
)  # fmt: skip


def minio_drives(seed):
    return (2, 1, 4, 1)[seed % 4]


def order(seed, drives):
    """The cluster comes last, because the campaign of host faults goes on from there."""
    chance, steps = random.Random(seed), list(STEPS[:-1])
    while True:
        chance.shuffle(steps)
        if _is_possible(steps.index, drives):
            return [*steps, STEPS[-1]]


def _is_possible(at, drives):
    pairs = [("convert", "converted"), ("fill", "prune"), ("add-disk", "lose-disk")]
    if drives == 1:
        pairs.append(("converted", "lose-disk"))
    # Both wait for copies, which need room.
    waits_while_full = any(at("fill") < at(one) < at("prune") for one in ("converted", "lose-disk"))
    return not waits_while_full and all(at(first) < at(then) for first, then in pairs)
