"""What `make run-cluster` does before, and instead of, starting hosts."""

import sys

import pytest

from objstore_site.home import membership
from objstore_site.local import cluster


@pytest.mark.parametrize("address", ["10.0.0.1", "127.255.255.254", "localhost"])
def test_only_loopback_addresses_are_accepted(address, tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(sys, "argv", ["", "--home", str(tmp_path / "new"), "--address", address])

    with pytest.raises(SystemExit):
        cluster.main()

    assert "not a loopback address" in capsys.readouterr().err
    assert not (tmp_path / "new").exists()


def test_a_host_keeps_its_address_when_it_resumes(tmp_path):
    new = cluster.Host(tmp_path, 1, "127.0.9.1")
    (new.home / "keys").mkdir(parents=True)
    assert not new.is_set_up
    membership.write(new.home, membership.Membership(address=new.address, zone=new.zone))

    resumed = cluster.Host(tmp_path, 1, "127.0.8.1")

    assert (resumed.is_set_up, resumed.endpoint) == (True, "http://127.0.9.1:9000")
