"""The roster: the hosts of a cluster and their roles. See docs/formats/cluster.md.

The coordinator changes it, agents pass it on, and each host keeps the newest one that it has seen
in `keys/members.json`, so that it can start while others are down.
"""

from __future__ import annotations

from enum import StrEnum
from pathlib import Path
from typing import Any

import msgspec
from msgspec.structs import replace

from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io.files import replace_durably

AGENT_PORT = 8009
_VERSION = 1


class Role(StrEnum):
    """A host becomes a full member in this order."""

    CLIENT = "client"  # runs none of the servers
    STANDBY = "standby"  # runs PostgreSQL and Redis
    LEARNER = "learner"  # also runs etcd, which is catching up
    VOTER = "voter"


class Profile(msgspec.Struct, frozen=True, kw_only=True):
    """What a host says about itself. `obstacle` is why it cannot become a member, if so."""

    name: str
    address: str
    zone: str = ""
    nodes: tuple[str, ...] = ()
    node_port: int = 0
    agent_port: int = AGENT_PORT
    s3_host: str = ""
    s3_port: int = 0
    console_host: str = ""
    console_port: int = 0
    serves_https: bool = False
    obstacle: str = ""


class Host(msgspec.Struct, frozen=True, kw_only=True):
    """A host and its role. `seat` is the roster revision at which it last joined etcd."""

    profile: Profile
    role: Role = Role.CLIENT
    etcd_id: str = ""
    seat: int = 0

    @property
    def name(self) -> str:
        return self.profile.name

    @property
    def address(self) -> str:
        return self.profile.address

    @property
    def is_member(self) -> bool:
        return self.role is not Role.CLIENT

    @property
    def runs_etcd(self) -> bool:
        return self.role in (Role.LEARNER, Role.VOTER)


class Roster(msgspec.Struct, frozen=True, kw_only=True):
    """One revision of the cluster's membership."""

    version: int = _VERSION
    # Counts recoveries. Databases of different epochs have nothing to do with each other.
    epoch: int = 0
    revision: int = 0
    is_ha: bool
    # The only host that may be the primary. Empty once commits wait for a standby.
    anchor: str
    # The host on which `cluster recover` is at work; all others pause meanwhile.
    recovering: str = ""
    postgres_major: int | None = None
    hosts: tuple[Host, ...]
    removed: tuple[Profile, ...] = ()

    @property
    def members(self) -> list[Host]:
        return [host for host in self.hosts if host.is_member]

    @property
    def voters(self) -> list[Host]:
        return [host for host in self.hosts if host.role is Role.VOTER]

    def find(self, name: str) -> Host | None:
        return next((host for host in self.hosts if host.name == name), None)

    def is_newer_than(self, other: Roster) -> bool:
        return (self.epoch, self.revision) > (other.epoch, other.revision)

    def has_removed(self, name: str) -> bool:
        return any(profile.name == name for profile in self.removed)

    def may_lead(self, host: Host) -> bool:
        """Whether the host may become the primary without losing an acknowledged commit."""
        return host.name == self.anchor if self.anchor else host.runs_etcd

    def with_host(self, name: str, **changes: Any) -> Roster:
        """A copy in which these fields of one host are changed."""
        hosts = [replace(host, **changes) if host.name == name else host for host in self.hosts]
        return replace(self, hosts=tuple(hosts))

    def with_profile(self, profile: Profile) -> Roster:
        """A copy that has this profile; an unknown host is added as a client."""
        if self.find(profile.name) is None:
            return replace(self, hosts=(*self.hosts, Host(profile=profile)))
        return self.with_host(profile.name, profile=profile)

    def without(self, gone: Host) -> Roster:
        """A copy from which the host is removed for good."""
        hosts = tuple(host for host in self.hosts if host.name != gone.name)
        return replace(self, hosts=hosts, removed=(*self.removed, gone.profile))


def founded_by(profile: Profile, *, is_ha: bool) -> Roster:
    """The roster of a cluster that has only its first host."""
    return Roster(is_ha=is_ha, anchor=profile.name, hosts=(Host(profile=profile, role=Role.VOTER),))


def read(home: Path) -> Roster | None:
    """The roster that this home keeps, if any."""
    file = _file(home)
    try:
        found = msgspec.json.decode(file.read_bytes(), type=Roster)
        if found.version != _VERSION:
            raise ValueError(f"version {found.version} is not supported")
    except FileNotFoundError, NotADirectoryError:
        return None
    except (OSError, ValueError, msgspec.DecodeError) as error:
        raise ConfigurationError(
            f"{file} cannot be read ({error}). Copy it from another host of the cluster."
        ) from None
    return found


def write(home: Path, roster: Roster) -> None:
    replace_durably(_file(home), msgspec.json.format(msgspec.json.encode(roster)).decode() + "\n")


def _file(home: Path) -> Path:
    return home / "keys" / "members.json"
