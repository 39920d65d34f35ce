"""One pair of cells for all tests of this package. Each leaves them joined and connected."""

import pytest

from tests.support.cells import joined_cells
from tests.support.local_store import SMALL


@pytest.fixture(scope="package")
def cells():
    with joined_cells(SMALL | {"OBJSTORE_JOBS_POLL_S": "0.2"}) as pair:
        yield pair


@pytest.fixture
def east(cells):
    return cells[0]


@pytest.fixture
def west(cells):
    return cells[1]
