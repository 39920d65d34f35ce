"""Which tests belong to `make test` and which to `make test-system`.

A test is a system test if its file, or a directory above it, is listed in tests/system.txt.
The rule goes by path, so that neither target imports the other's modules.
"""

from pathlib import PurePosixPath

from tests.support.repository import REPOSITORY

SUITES = ("main", "system")
SYSTEM_PATHS = tuple(
    PurePosixPath(line)
    for line in (REPOSITORY / "tests" / "system.txt").read_text().splitlines()
    if line and not line.startswith("#")
)
_PREFIXES = tuple(f"{path}/" for path in SYSTEM_PATHS)


def suite_of(path: str) -> str:
    """The suite of a file, given relative to the repository."""
    return "system" if f"{path}/".startswith(_PREFIXES) else "main"


def may_hold(path: str, suite: str) -> bool:
    """Whether a file or directory can have tests of this suite."""
    if suite == "system" and (path == "." or any(one.startswith(f"{path}/") for one in _PREFIXES)):
        return True
    return suite_of(path) == suite
