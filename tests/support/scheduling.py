"""The order of the tests, and their distribution over xdist's workers."""

import fcntl
from functools import cache

import pytest
from xdist.scheduler import LoadFileScheduling

from tests.support.repository import REPOSITORY

# The tests of each of these packages share one live store, so they run together on one worker.
SHARING_A_STORE = (
    "tests/objstore_api/s3/live",
    "tests/objstore_api/dashboard/browser",
    "tests/clients",
    "tests/objstore_features/namespace/cells",
    "tests/objstore_api/s3/minio",
)
# Its leases last seconds, and would expire if other tests' stores shared two cores with it.
ALONE = "tests/cluster/test_three_cells.py"
DURATIONS = REPOSITORY / "tests" / "durations.txt"


def unit_of(nodeid):
    """The file or package whose tests run together on one worker."""
    file = nodeid.partition("::")[0]
    directory = file.rpartition("/")[0]
    return directory if directory in SHARING_A_STORE else file


@cache
def durations():
    """The recorded seconds of each long unit."""
    lines = [line for line in DURATIONS.read_text().splitlines() if not line.startswith("#")]
    return {unit: int(seconds) for seconds, unit in map(str.split, lines)}


def rank(nodeid):
    """The longest go first, so that the last minutes of a run keep every worker busy.

    The tests within a unit, and the short files, keep their shuffled order.
    """
    unit = unit_of(nodeid)
    seconds = durations().get(unit, 0)
    return unit == ALONE, -seconds, unit if seconds or unit in SHARING_A_STORE else ""


class StoreScheduling(LoadFileScheduling):
    """`--dist loadfile`, except that a package with a shared store is not split."""

    def _split_scope(self, nodeid):
        return unit_of(nodeid)


class Exclusion:
    """A worker's plugin, which starts `ALONE` only when all other workers have finished."""

    def __init__(self, directory):
        self._lock = (directory / "workers.lock").open("w")
        fcntl.flock(self._lock, fcntl.LOCK_SH)

    # Outermost, so that the wait does not count towards the test's time limit.
    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_protocol(self, item):
        if unit_of(item.nodeid) == ALONE:
            fcntl.flock(self._lock, fcntl.LOCK_EX)
        return (yield)

    def pytest_sessionfinish(self):
        fcntl.flock(self._lock, fcntl.LOCK_UN)
        self._lock.close()
