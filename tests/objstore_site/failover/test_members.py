"""A host becomes a member only if it can run a member's servers."""

from unittest.mock import Mock

from objstore_site.failover import members
from storage_nodes.volumes import volume


def test_a_volume_without_shared_memory_maps_is_an_obstacle(monkeypatch):
    monkeypatch.setattr(volume, "capabilities", lambda path: volume.Capabilities(shared_mmap=False))

    assert "shared memory maps" in members.obstacle(Mock(), Mock())
