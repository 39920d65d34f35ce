"""A member's etcd never skips a minor release, goes back, or gets an option that it refuses."""

import pytest

from objstore_core.base.config import Config
from objstore_site.embedded import programs
from objstore_site.failover import etcd_versions, members
from objstore_site.failover.reports import Health, View
from objstore_site.failover.roster import Profile, Role
from objstore_site.failover.site import Site
from objstore_site.hosts import joining

RELEASES = {"3.4": "3.4.16", "3.5": "3.5.26", "3.6": "3.6.11", "3.7": "3.7.0"}


def install(directory, version, package):
    (directory / "bin").mkdir(parents=True)
    (directory / "bin/etcd").write_text(f"#!/bin/sh\necho 'etcd Version: {version}'\n")
    (directory / "bin/etcd").chmod(0o755)
    programs.complete(directory).write_text(f"{package}\n")


@pytest.fixture
def site(tmp_path, monkeypatch):
    monkeypatch.setattr(programs, "FETCHED", tmp_path / "servers")
    monkeypatch.setattr(programs, "ETCD", (3, 6))
    for minor, version in RELEASES.items():
        install(tmp_path / f"servers-etcd-{minor}", version, f"etcd {minor}.*")
    config = Config.from_env({"OBJSTORE_HOME": str(tmp_path / "home")})
    joining.init(config, "127.0.0.1", "a")
    made = Site.of(config)
    made.directory.mkdir()
    programs.etcd.cache_clear()
    yield made
    programs.etcd.cache_clear()


def chosen(site, others, *, has_data):
    roster, health = site.stored_roster(), {}
    for name, version in zip("bc", others, strict=False):
        roster = roster.with_profile(Profile(name=name, address=name)).with_host(
            name, role=Role.VOTER
        )
        health[name] = Health(etcd_versions={name: version})
    if has_data:
        (site.etcd_data(roster) / "member").mkdir(parents=True)
    view = View(
        written_at=0,
        roster=roster,
        up=(),
        with_quorum=(),
        primary="",
        redis="",
        standbys=(),
        health=health,
    )
    version = programs.version_text(etcd_versions.choose(site, view))
    assert (site.directory / "etcd-version").read_text() == f"{version}\n"
    return version


@pytest.mark.parametrize(
    ("own", "others", "minor"),
    [
        ("", [], "3.6"),
        ("", ["3.5.26", "3.4.16"], "3.4"),
        ("3.4.16", ["3.4.16", "3.5.26"], "3.5"),
        ("3.4.16", ["3.4.16", ""], "3.4"),
        ("3.5.26", ["3.4.16", "3.5.26"], "3.5"),
        ("3.5.26", ["3.5.9", "3.5.26"], "3.5"),
        ("3.5.26", ["3.5.26", "3.6.11"], "3.6"),
        ("3.6.11", ["3.6.11", "3.6.11"], "3.6"),
        ("3.7.0", [], "3.7"),
    ],
)
def test_a_member_goes_one_minor_release_further_once_all_have_its_own(site, own, others, minor):
    (site.directory / "etcd-version").write_text(own)
    assert chosen(site, others, has_data=bool(own)) == RELEASES[minor]


def test_data_of_an_unpinned_etcd_keeps_its_release(site, tmp_path):
    install(tmp_path / "servers-etcd", "3.7.0", "etcd 3.*")
    assert chosen(site, [], has_data=True) == "3.7.0"


def test_a_new_member_waits_until_it_knows_the_others_release(site):
    with pytest.raises(RuntimeError, match="which release of etcd"):
        chosen(site, ["", ""], has_data=False)


@pytest.mark.parametrize(("minor", "prefix"), [((3, 5), "--experimental-"), ((3, 7), "--")])
def test_the_options_have_the_names_of_the_release(site, minor, prefix):
    command = members.etcd_command(site, site.stored_roster(), programs.etcd(minor))
    assert f"{prefix}peer-skip-client-san-verification=true" in command


@pytest.fixture
def arm64(site, tmp_path, monkeypatch):
    """The downloaded etcd is upstream's 3.4, which exits before it reads its arguments."""
    monkeypatch.setattr("platform.machine", lambda: "aarch64")
    monkeypatch.setattr(programs, "ETCD", (3, 4))
    program = tmp_path / "servers-etcd-3.4/bin/etcd"
    refusal = "etcd on unsupported platform without ETCD_UNSUPPORTED_ARCH=arm64 set"
    program.write_text(f"#!/bin/sh\necho '{refusal}'\nexit 1\n")
    return program


@pytest.mark.parametrize("version", ["3.4.23", "3.5.26"])  # Debian's 3.4 runs on arm64
def test_on_arm64_the_machines_etcd_replaces_a_download_that_refuses_to_run(
    site, arm64, tmp_path, monkeypatch, version
):
    install(tmp_path / "usr", version, "")
    monkeypatch.setenv("PATH", str(tmp_path / "usr/bin"))
    assert chosen(site, [], has_data=False) == version
    assert chosen(site, [], has_data=True) == version


def test_on_arm64_a_machines_etcd_that_refuses_to_run_is_not_chosen(site, arm64, monkeypatch):
    monkeypatch.setenv("PATH", str(arm64.parent))
    with pytest.raises(RuntimeError, match=r"does not run on arm64.*apt install etcd-server"):
        chosen(site, [], has_data=False)
