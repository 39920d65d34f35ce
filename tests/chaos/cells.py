"""Fifty seeds of faults and recoveries on three cells, five to a set of cells."""

from functools import partial

from tests.support.cell_campaign import Campaign, episodes_of, three_cells

SEEDS, TOGETHER = 50, 5


def runs():
    return [
        (
            f"cells-{first}-{first + TOGETHER - 1}",
            partial(run, seeds=range(first, first + TOGETHER)),
        )
        for first in range(1, SEEDS + 1, TOGETHER)
    ]


def run(_home, *, seeds):
    told = []
    with three_cells() as cells:
        for seed in seeds:
            print(f"  seed {seed}: {', '.join(episodes_of(seed))}", flush=True)
            told.append(f"{seed}: {Campaign(cells, seed).run(episodes_of(seed))}")
    return "; ".join(told)
