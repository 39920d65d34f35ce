"""Whether a standby without changes of its own has WAL that the primary has replaced."""

from unittest.mock import MagicMock

import pytest

from objstore_site.failover.stranded_check import _has_other_wal


def server(lsn, pages):
    page = MagicMock(fetchone=lambda: pages[0], fetchall=lambda: pages)
    return MagicMock(execute=MagicMock(side_effect=[[(lsn,)], page]))


@pytest.mark.parametrize(
    ("flushed", "pages", "expected"),
    [
        pytest.param(99, [b"same"], True, id="the primary has not got that far"),
        pytest.param(100, [b"other", b"same"], False, id="an earlier timeline has the page"),
        pytest.param(200, [b"other"], True, id="the primary has written over it"),
        pytest.param(200, [], False, id="the primary has removed it"),
    ],
)
def test_its_last_page_is_compared(flushed, pages, expected):
    assert _has_other_wal(server(100, [b"same"]), server(flushed, pages)) is expected
