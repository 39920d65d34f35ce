"""Statements that change versions or extents, or hand them out whole, test each row again.

ADR 0044 gives the reason. Other reads only count, or choose candidates for such a statement.
"""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
PACKAGES = ("buckets", "objects", "objstore_*", "storage_nodes", "workers")
# These work on a database that is new or was just checked whole.
EXEMPT = re.compile(r"migrations|/once/|objstore_site/recovery/|journal/rebuild/")
STATEMENT = re.compile(r"(?:DELETE FROM|UPDATE|\*\s+(?:INTO \w+\s+)?FROM) (?:version|extent)\b")
END = re.compile(r';|"""|\$\$|\n\n|RETURNING|' + STATEMENT.pattern)
RECHECK = re.compile(r"\b(?:same|among|key_within)\(|(?:WHERE|AND) coalesce\([\w.]+ = ")


def unchecked(text):
    for found in STATEMENT.finditer(text):
        if not RECHECK.search(END.split(text[found.end() :], maxsplit=1)[0]):
            yield text.count("\n", 0, found.start()) + 1


def test_no_statement_trusts_an_index():
    patterns = (f"{name}/**/*.{suffix}" for name in PACKAGES for suffix in ("py", "sql"))
    files = [one.relative_to(ROOT) for pattern in patterns for one in ROOT.glob(pattern)]
    texts = {one: (ROOT / one).read_text() for one in files if not EXEMPT.search(str(one))}

    assert [f"{one}:{line}" for one, text in texts.items() for line in unchecked(text)] == []


@pytest.mark.parametrize(
    ("text", "lines"),
    [
        ("DELETE FROM extent WHERE id = x; SELECT same(1, 1)", [1]),
        ("\nSELECT * INTO it FROM version WHERE id = x", [2]),
        ("UPDATE version SET tags = NULL WHERE same(id, x)", []),
    ],
)
def test_the_rule_is_recognized(text, lines):
    assert list(unchecked(text)) == lines
