"""What a host keeps about its cluster, and where it then looks for the database."""

import shutil
from dataclasses import replace

import pytest
from msgspec.structs import replace as replace_fields
from psycopg.conninfo import conninfo_to_dict

from objstore_core.base.config import Config
from objstore_core.base.db import conninfo
from objstore_core.base.errors import ConfigurationError
from objstore_site.failover import roster as rosters
from objstore_site.failover.roster import Role
from objstore_site.failover.servers import ClusterServers
from objstore_site.failover.site import Site
from objstore_site.home import membership
from objstore_site.home.membership import Membership
from objstore_site.hosts import joining
from tests.support.repository import REPOSITORY

GOLDEN = REPOSITORY / "tests" / "golden"
PASSWORD = "ab" * 24


@pytest.fixture
def config(tmp_path):
    (tmp_path / "keys").mkdir()
    return Config.from_env({"OBJSTORE_HOME": str(tmp_path)})


@pytest.fixture
def site(config):
    shutil.copy(GOLDEN / "host-2.json", config.home / "keys" / "host.json")
    shutil.copy(GOLDEN / "members-1.json", config.home / "keys" / "members.json")
    return Site.of(config)


def joined_without_ha(config):
    first = Membership(address="10.0.0.1", zone="a", password=PASSWORD)
    urls = {"database_url": first.shared_database_url, "redis_url": first.shared_redis_url}
    membership.write(config.home, Membership(address="10.0.0.2", zone="b", node="two", **urls))
    return Site.of(config)


def test_the_golden_files_are_read_and_written_unchanged(site):
    home = site.config.home
    rosters.write(home, site.stored_roster())
    membership.write(home, site.membership)
    assert (home / "keys" / "members.json").read_text() == (GOLDEN / "members-1.json").read_text()
    assert (home / "keys" / "host.json").read_text() == (GOLDEN / "host-2.json").read_text()


@pytest.mark.parametrize(
    "text", ["", "{}", '{"version": 2, "is_ha": true, "anchor": "", "hosts": []}']
)
def test_a_damaged_roster_is_refused_with_the_remedy(site, text):
    (site.config.home / "keys" / "members.json").write_text(text)
    with pytest.raises(ConfigurationError, match="Copy it from another host"):
        site.stored_roster()


def test_new_connections_follow_the_hosts_file(site, tmp_path):
    roster = site.located(site.stored_roster()).with_host(site.name, role=Role.VOTER)
    roster = replace_fields(roster, anchor="")
    file = tmp_path / "hosts"
    settings = replace(site.config.database, url=site.database_url(roster), hosts_file=file)
    assert conninfo.parameters(settings, "test")["host"] == "10.0.0.1,fd00::2"
    file.write_text(site.database_hosts(roster, primary=site.name))
    assert conninfo.parameters(settings, "test")["host"] == str(site.postgres_sockets)


def test_a_host_without_ha_follows_the_first_host_and_is_then_converted(config):
    site = joined_without_ha(config)
    roster = site.stored_roster()
    assert conninfo_to_dict(site.database_url(roster))["host"] == "10.0.0.1"
    moved = replace_fields(roster.hosts[0].profile, address="fd00::1")

    site.store_roster(roster.with_profile(moved))
    host = membership.read(config.home)
    assert (host.version, host.first_address) == (1, "fd00::1")
    assert host.redis_url == f"redis://:{PASSWORD}@[fd00::1]:6379/0"

    site.store_roster(replace_fields(roster, is_ha=True))
    host = membership.read(config.home)
    assert (host.version, host.password, host.database_url, host.redis_url) == (2, PASSWORD, "", "")


def test_init_is_highly_available_unless_told_otherwise(config):
    assert joining.init(config, "127.0.0.1", "a").is_ha
    with pytest.raises(ConfigurationError, match="cannot be turned off"):
        joining.init(config, "127.0.0.1", "a", use_ha=False)


def test_init_run_again_does_not_convert_a_cluster(config):
    joining.init(config, "127.0.0.1", "a", use_ha=False)
    assert not joining.init(config, "127.0.0.2", "a").is_ha


def test_an_own_database_is_left_alone(tmp_path):
    config = Config.from_env({"OBJSTORE_HOME": str(tmp_path), "DATABASE_URL": "postgresql://db/x"})
    assert not joining.init(config, "127.0.0.1", "a").is_ha
    assert Site.of(config) is None


def test_the_agent_is_told_a_home_that_no_variable_names(site, monkeypatch):
    monkeypatch.delenv("OBJSTORE_HOME", raising=False)
    inherited = ClusterServers(site)._python().environment
    assert inherited["OBJSTORE_HOME"] == str(site.config.home)
