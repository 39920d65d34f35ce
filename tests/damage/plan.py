"""The cells of each part of the sweep."""

import random
from collections import defaultdict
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


def cells(part, possible, share):
    """`possible(disks, is_compressed)` gives the pairs of kind and fault for such a store.

    Some kinds, such as the trash, exist only in some runs. They must not move other cells
    into another share.
    """
    if part == "pairwise":
        return _pairwise(possible, share)
    found = {}
    for disks, is_compressed in SHAPES[:3] if part == "files" else SHAPES[:1]:
        for kind, fault in possible(disks, is_compressed):
            if fault in NAMES[:2] and kind.partition(":")[0] in _GROUPS[part]:
                found.setdefault((kind, fault), Cell(kind, fault, disks, False, is_compressed))
    return sorted(cell for pair, cell in found.items() if _is_in(share, pair))


def _is_in(share, key):
    return random.Random(str(key)).randrange(share.step) == share.start


def parse_slice(text):
    """`2/3` selects the second of three shares."""
    number, count = map(int, text.split("/"))
    if not 1 <= number <= count:
        raise ValueError(text)
    return slice(number - 1, None, count)


def _pairwise(possible, share):
    """Few cells that have every possible pair of group, fault, disks, state and compression."""
    kinds = defaultdict(list)
    for (disks, is_compressed), is_running in product(SHAPES, (False, True)):
        for kind, fault in sorted(possible(disks, is_compressed)):
            group = kind if kind in _SINGLED_OUT else kind.partition(":")[0]
            if group != "indexes":
                kinds[Cell(group, fault, disks, is_running, is_compressed)].append(kind)
    left = sorted(kinds, key=lambda cell: random.Random(str(cell)).random())
    pairs = {cell: set(combinations(enumerate(cell), 2)) for cell in left}
    done = [one for one in left if one.fault in NAMES[:2] and one == Cell(*one[:2])]
    missing, chosen = set().union(*pairs.values()).difference(*map(pairs.get, done)), []
    while missing:
        chosen.append(max(left, key=lambda cell: len(pairs[cell] & missing)))
        missing -= pairs[chosen[-1]]
    silent = product(_SINGLED_OUT[:3], ("zeros", "older"))
    return sorted(
        cell._replace(kind=random.Random(str(cell)).choice(kinds[cell] or [cell.kind]))
        for cell in {*chosen, *(Cell(*pair, is_running=True) for pair in silent)}
        if _is_in(share, cell[:2])
    )
