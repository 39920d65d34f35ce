"""etcd hands over its leadership, and never gets the chance to shut down in order."""

import signal

import pytest

from objstore_core.base.config import Config
from objstore_site.failover import etcd_stop
from objstore_site.failover.program import Program
from objstore_site.failover.roster import Host, Profile, Role, Roster
from objstore_site.failover.site import Site
from objstore_site.hosts import joining
from objstore_site.supervision.child import Child

OWN = "127.0.0.1"


@pytest.mark.parametrize(
    ("leader", "silent", "successors"),
    [
        (OWN, (), ["b"]),
        (OWN, ("b",), ["c"]),
        (OWN, ("b", "c"), []),
        ("b", (), []),
        (OWN, (OWN,), []),
    ],
)
def test_etcd_is_killed_after_a_running_voter_has_become_the_leader(
    tmp_path, monkeypatch, leader, silent, successors
):
    config = Config.from_env({"OBJSTORE_HOME": str(tmp_path / "home")})
    joining.init(config, OWN, "a", use_ha=False)
    site = Site.of(config)
    profiles = [site.profile, *(Profile(name=name, address=name) for name in "bc")]
    hosts = tuple(Host(profile=profile, role=Role.VOTER) for profile in profiles)
    child = Child("etcd", ["sleep", "600"], Program(home=tmp_path), tmp_path / "log", 0)
    child.start()
    process, chosen = child.process, []

    def call(context, address, method, request):
        assert process.poll() is None
        if address in silent:
            raise TimeoutError
        chosen.extend(request.values())
        return {"header": {"member_id": address}, "leader": leader}

    monkeypatch.setattr(etcd_stop, "_call", call)
    etcd_stop.stop(child, site, Roster(is_ha=True, anchor="", hosts=hosts))

    assert chosen == successors
    assert process.returncode == -signal.SIGKILL
