"""The order of the tests, and their distribution over xdist's workers."""

from pathlib import PurePosixPath

from xdist.scheduler import LoadFileScheduling

# The tests of each of these packages share one live store, so they run together on one worker.
SHARING_A_STORE = (
    "tests/objstore_api/s3/live",
    "tests/objstore_api/dashboard/browser",
    "tests/clients",
    "tests/objstore_features/namespace/cells",
    "tests/objstore_api/s3/minio",
)
# The longest go first, so that the last minutes of a run keep every worker busy.
FIRST = (*SHARING_A_STORE, "tests/model", "tests/manual", "tests/cluster")


def rank(nodeid):
    """The sort key of a test. Tests of equal rank keep their shuffled order."""
    directory = _directory(nodeid)
    return FIRST.index(directory) if directory in FIRST else len(FIRST)


class StoreScheduling(LoadFileScheduling):
    """`--dist loadfile`, except that a package with a shared store is not split."""

    def _split_scope(self, nodeid):
        directory = _directory(nodeid)
        return directory if directory in SHARING_A_STORE else super()._split_scope(nodeid)


def _directory(nodeid):
    return str(PurePosixPath(nodeid.split("::")[0]).parent)
