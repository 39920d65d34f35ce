"""A copy that may hold acknowledged commits is not rewound."""

from types import SimpleNamespace

import pytest

from objstore_site.failover import patroni_main
from tests.support.small_faults import fail_lookups


@pytest.mark.parametrize("state", ["absent", "present", "unreadable"])
def test_only_a_mark_that_is_known_to_be_absent_allows_a_rewind(tmp_path, monkeypatch, state):
    mark = tmp_path / "was-standby"
    if state != "absent":
        mark.touch()
    if state == "unreadable":
        fail_lookups(monkeypatch, mark)
    monkeypatch.setattr(patroni_main, "_awaited", set)
    config = {"no_rewind_if_exists": str(mark), "use_pg_rewind": True}

    rewind = patroni_main.KeepingRewind(SimpleNamespace(name="a", config=config))

    assert bool(rewind.enabled) == (state == "absent")
