"""No host is promoted while the hosts stop for a recovery."""

from unittest.mock import MagicMock

import pytest

from objstore_site.failover import servers
from objstore_site.failover.roster import Roster
from objstore_site.system.complaint import RestartNeeded


@pytest.mark.parametrize("primary", ["this", "another", ""])
@pytest.mark.parametrize(("epoch", "recovering"), [(0, "another"), (1, "")])
def test_patroni_is_killed_as_soon_as_a_pause_is_seen(monkeypatch, primary, epoch, recovering):
    roster = Roster(is_ha=True, anchor="", hosts=(), epoch=epoch, recovering=recovering)
    view = MagicMock(primary=primary, roster=roster)
    monkeypatch.setattr(servers, "read_view", lambda home: view)
    patroni = MagicMock()
    own = MagicMock(_children={"patroni": patroni}, _began_in=(0, ""))
    own.site.name = "this"

    with pytest.raises(RestartNeeded):
        servers.ClusterServers.start_again(own)

    assert patroni.finish.called == ("patroni" not in own._children) == bool(recovering)
    assert not patroni.ask_to_stop.called
