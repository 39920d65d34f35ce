"""When a request counts as that of a lone client."""

import pytest

from objstore_core.base.io import load


@pytest.fixture(autouse=True)
def new_process(monkeypatch):
    for name in ("_active", "_last_connection"):
        monkeypatch.setattr(load, name, 0)


def is_alone(connection):
    load.begin_request(connection)
    found = load.is_alone
    load.end_request()
    return found


def test_one_connection_is_alone_from_its_third_request():
    assert list(map(is_alone, [1, 1, 1, 2, 1])) == [False, False, True, False, False]


def test_no_request_is_alone_beside_a_long_one():
    load.begin_request(2)
    assert not any(map(is_alone, [1] * 5))
    load.end_request()
    assert is_alone(1)
    assert not load.is_alone
