"""Which tests belong to `make test`, `make test-system` and `make test-slow`.

tests/system.txt and tests/slow.txt list files and directories, and the longest match decides.
The rule goes by path, so that no target imports another's modules.
"""

from functools import cache
from pathlib import PurePosixPath

from tests.support.repository import REPOSITORY

SUITES = ("main", "system", "slow")
LISTED = [
    (PurePosixPath(line), suite)
    for suite in SUITES[1:]
    for line in (REPOSITORY / "tests" / f"{suite}.txt").read_text().splitlines()
    if line and not line.startswith("#")
]
_PREFIXES = sorted(((f"{path}/", suite) for path, suite in LISTED), reverse=True)


def suite_of(path: str) -> str:
    """The suite of a file, given relative to the repository."""
    return next((suite for prefix, suite in _PREFIXES if f"{path}/".startswith(prefix)), "main")


@cache
def may_hold(path: str, suite: str) -> bool:
    """Whether a file or directory can have tests of this suite."""
    below = {owner for prefix, owner in _PREFIXES if prefix.startswith(f"{path}/")}
    return path == "." or suite in below or suite_of(path) == suite
