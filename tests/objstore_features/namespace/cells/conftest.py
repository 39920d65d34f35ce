"""One pair of cells for all tests of this package. Each leaves them joined and connected."""

import pytest

from tests.support.cells import joined_cells
from tests.support.local_store import SMALL

# The pair outlives the delay before a new store's first backup, which no test here needs.
SETTINGS = SMALL | {"OBJSTORE_JOBS_POLL_S": "0.2", "OBJSTORE_BACKUP_FIRST_AFTER_S": "86400"}


@pytest.fixture(scope="package")
def cells():
    with joined_cells(SETTINGS) as pair:
        yield pair


@pytest.fixture
def east(cells):
    return cells[0]


@pytest.fixture
def west(cells):
    return cells[1]
