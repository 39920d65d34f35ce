"""The cells of each part of the sweep."""

import random
from itertools import combinations, product

from tests.damage.faults import NAMES
from tests.damage.subject import Cell

_GROUPS = {
    "tables": ("table", "sequence"),
    "indexes": ("indexes",),
    "server": ("catalog", "server", "control", "wal", "commit-log"),
    "files": ("shard", "journal", "backup", "drive", "keys", "home", "run"),
}
PARTS = (*_GROUPS, "pairwise")
# The release check runs each part in this many slices, of about 25 cells or 15 pairwise ones.
SLICES = {"tables": 4, "indexes": 2, "server": 3, "files": 3, "pairwise": 5}
SHAPES = list(product((1, 4), (False, True)))
# In the pairwise part, these stand for themselves, and any other kind for its group.
_SINGLED_OUT = ("table:version", "table:extent", "table:access_key", "keys:master.key")


def cells(part, possible):
    """`possible(disks, is_compressed)` gives the pairs of kind and fault for such a store."""
    if part == "pairwise":
        return _pairwise(possible)
    found = {}
    for disks, is_compressed in SHAPES[:3] if part == "files" else SHAPES[:1]:
        for kind, fault in possible(disks, is_compressed):
            if fault in NAMES[:2] and kind.partition(":")[0] in _GROUPS[part]:
                found.setdefault((kind, fault), Cell(kind, fault, disks, False, is_compressed))
    return sorted(found.values())


def parse_slice(text):
    """`2/3` selects every third cell, from the second."""
    number, count = map(int, text.split("/"))
    if not 1 <= number <= count:
        raise ValueError(text)
    return slice(number - 1, None, count)


def _pairwise(possible):
    """Few cells that have every possible pair of group, fault, disks, state and compression."""
    left = [
        Cell(kind, fault, disks, is_running, is_compressed)
        for disks, is_compressed in SHAPES
        for kind, fault in sorted(possible(disks, is_compressed))
        for is_running in (False, True)
        if not kind.startswith("indexes")
    ]
    random.Random(1).shuffle(left)
    pairs = {cell: _pairs(cell) for cell in left}
    done = [one for one in left if one.fault in NAMES[:2] and one == Cell(*one[:2])]
    missing, chosen = set().union(*pairs.values()).difference(*map(pairs.get, done)), []
    while missing:
        chosen.append(max(left, key=lambda cell: len(pairs[cell] & missing)))
        missing -= pairs[chosen[-1]]
    silent = product(_SINGLED_OUT[:3], ("zeros", "older"))
    return sorted({*chosen, *(Cell(*pair, is_running=True) for pair in silent)})


def _pairs(cell):
    group = cell.kind if cell.kind in _SINGLED_OUT else cell.kind.partition(":")[0]
    return set(combinations(enumerate((group, *cell[1:])), 2))
