"""A host that learns of its removal says how it can return."""

from unittest.mock import Mock

import pytest

from objstore_site.failover.roster import Profile, Roster
from objstore_site.failover.servers import ClusterServers
from objstore_site.system.complaint import Complaint


@pytest.mark.parametrize(("listed_as", "remedy"), [("", "cluster join"), ("h2", "--rejoin b")])
def test_the_advice_suits_the_start_command(listed_as, remedy):
    removed = (Profile(name="b", address="h2"),)
    servers = Mock(_roster=Roster(is_ha=True, anchor="", hosts=(), removed=removed))
    servers.site.name, servers.site.config.cluster.listed_as = "b", listed_as

    with pytest.raises(Complaint, match=remedy):
        ClusterServers._refuse_if_removed(servers)
