"""ADR 0044 lists every place that destroys or overwrites, with its evidence."""

import re
from collections import Counter

from tests.support.repository import PACKAGES, REPOSITORY

ADR = REPOSITORY / "docs/adr/0044-destroy-only-on-positive-evidence.md"
# Each expression is tried only on the lines that contain its key, which keeps the scan fast.
PATTERNS = {
    "unlink": r"\bunlink(_older)?[(,]",
    "rmtree": r"rmtree[(,]",
    "truncate": r"\bf?truncate\(",
    "TRUNC": r"O_TRUNC|(?<!\.)(?<!AFTER )\bTRUNCATE [\w{]",
    ".rename(": r"(os|disk)\.rename\(|\.rename\([^,()]*(\(.*\))?\)$",
    "replace": r"\b(os\.replace|replace_durably|replace_quickly|layout_replace)[(,]"
    r"|publish\(replace=|\bdraft\.replace\(",
    ".write_": r"\.write_(text|bytes)\(",
    "damaged_files.renew": r"damaged_files\.renew\b",
    "set_aside(": r"\bset_aside\(",
    "trash": r"\.(empty_)?trash\(|trash_bin\.(put|shrink\w*|supplant)\(",
    "move": r"\b(os\.remove|shutil\.move|drives\.remove|move_named|remove_version)\("
    r"|mirror_remove\(|remove_some\(|SET state = 'removed'",
    "delete": r"\b(storage|destination|tier|drive|files|bucket)\.delete\(|\.delete_step\b"
    r"""|client\.delete_objects?\(|\.delete_many\(|commit_delete_version\(|"""
    r'(Row\(|kind.*)"delete_version"|"kind": "delete",|commit\("delete"',
    "DELETE": r"DELETE FROM (extent|version|part|segment|remote_copy|kms_key|change\w*)\b"
    r'|request\("DELETE"',
    "abort": r"\b(commit_abort|abort_stale)\(",
    "bury": r"\bbury(_unnamed|_abandoned)?\(",
    "retire(": r"(PERFORM |SELECT |orphans\.)retire\(",
    "SELECT s": r"SELECT (shard_swap|segment_seal|swap_rewritten)\(",
    "'dead'": r"(SET state =|THEN|^\s*state =) 'dead'",
    "'released'": r"SET state = 'released'",
    "update(": r"update\((state=\S+\.(REMOVED|RELEASED)"
    r"|drained_at=clock|rewrapped_version=|versions=)",
    "DROP TABLE": r"DROP TABLE",
    "REINDEX": r"REINDEX INDEX",
}
DEFINITION_OR_COMMENT = re.compile(r"\s*((async )?def |from |CREATE OR REPLACE FUNCTION|#|--)")


def destructive_lines(text):
    found = {}
    for word, pattern in PATTERNS.items():
        end = 0
        while (at := text.find(word, end)) >= 0:
            start, end = text.rfind("\n", 0, at) + 1, text.index("\n", at)
            line = text[start:end]
            if re.search(pattern, line) and not DEFINITION_OR_COMMENT.match(line):
                found[start] = line
    return found.values()


def places():
    """Each line that may destroy something, after the path of its file."""
    for package in sorted(PACKAGES):
        for file in (REPOSITORY / package).rglob("*"):
            if file.suffix not in (".py", ".sql"):
                continue
            path = file.relative_to(REPOSITORY)
            if not {"migrations", "once"} & {path.stem, *path.parts}:
                for line in destructive_lines(file.read_text() + "\n"):
                    yield str(path), line


def test_the_list_is_whole():
    listed = Counter()
    for path, count in re.findall(r"`([\w/]+\.(?:py|sql))` \((\d+)\)", ADR.read_text()):
        listed[path] += int(count)

    found = Counter(path for path, _ in places())

    assert not found - listed, f"Add these places to {ADR.name}, with their evidence."
    assert not listed - found, f"Remove these places from {ADR.name}."
