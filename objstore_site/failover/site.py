"""This host's place in a cluster that runs the embedded servers: its name, files and URLs."""

from __future__ import annotations

import errno
import os
import tempfile
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from urllib.parse import quote

from psycopg.conninfo import make_conninfo

from objstore_core.base.config import Config
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io import strict_paths
from objstore_site.failover import roster as rosters
from objstore_site.failover import rotation as rotations
from objstore_site.failover.roster import Host, Profile, Roster
from objstore_site.failover.rotation import Rotation
from objstore_site.home import membership
from objstore_site.home.directory import Home
from objstore_site.home.drives import node_count
from objstore_site.home.membership import FIRST_NODE, Membership
from objstore_site.system.network import bracketed


@dataclass(frozen=True)
class Site:
    """A home that belongs to such a cluster."""

    config: Config
    membership: Membership
    rotation: Rotation | None = field(default=None, repr=False)

    @classmethod
    def of(cls, config: Config) -> Site | None:
        """None for a single store, and for a cluster with a database of its own."""
        # In this order, because a step of a rotation writes `host.json` first.
        rotation, host = rotations.read(config.home), membership.read(config.home)
        return cls(config, host, rotation) if host and host.cluster_password else None

    @property
    def name(self) -> str:
        return self.membership.node or FIRST_NODE

    @property
    def home(self) -> Home:
        return Home(self.config.home)

    @property
    def directory(self) -> Path:
        """Generated configuration, certificates and small records."""
        return self.config.home / "ha"

    @property
    def hosts_file(self) -> Path:
        return self.home.run / "database-hosts"

    @property
    def paused_file(self) -> Path:
        """Exists while the runner has stopped the store for a recovery."""
        return self.home.run / "paused"

    @property
    def standby_file(self) -> Path:
        """Exists if this host has streamed since it was last the primary."""
        return self.directory / "was-standby"

    @property
    def awaited_file(self) -> Path:
        """Exists while this host's copy must be compared with the primary, even in a new epoch."""
        return self.directory / "awaits-comparison"

    @property
    def postgres_sockets(self) -> Path:
        return self.home.sockets() / "postgresql"

    @property
    def relay_socket(self) -> Path:
        return self.home.sockets() / "relay.sock"

    @property
    def uses_tls(self) -> bool:
        return bool(self.membership.authority)

    @property
    def has_own_redis(self) -> bool:
        url = self.config.redis.url
        # A process that was started before a rotation has the former password in the relay's URL.
        ours = (self.membership.cluster_password, f"unix://{quote(str(self.relay_socket))}?")
        return bool(url) and not any(part in url for part in ours)

    @property
    def profile(self) -> Profile:
        """What this host would announce with its present settings."""
        config = self.config
        count = node_count(config)
        nodes = [self.membership.node or f"node-{number}" for number in range(1, count + 1)]
        return Profile(
            name=self.name,
            address=self.membership.address,
            zone=self.membership.zone,
            nodes=tuple(dict.fromkeys(nodes)),
            node_port=config.nodes.port,
            agent_port=config.cluster.agent_port,
            s3_host=config.s3.host,
            s3_port=config.s3.port,
            console_host=config.console.host,
            console_port=config.console.port,
            serves_https=config.tls.cert_file is not None,
        )

    def stored_roster(self) -> Roster:
        """The roster as it is kept. Without high availability, `host.json` implies the first."""
        if found := rosters.read(self.config.home):
            return found
        if self.membership.is_ha:
            raise ConfigurationError(
                f"{self.config.home}/keys/members.json is missing. Copy it from another host of"
                " the cluster."
            )
        if not self.membership.node:
            return rosters.founded_by(self.profile, is_ha=False)
        first = Profile(name=FIRST_NODE, address=self.membership.first_address)
        return rosters.founded_by(first, is_ha=False)

    def store_roster(self, roster: Roster) -> None:
        """Keep a roster, and bring `host.json` into line with it."""
        home = self.config.home
        known = membership.read(home) or self.membership
        if roster.is_ha:
            wanted = known.for_ha()
        elif known.node and (first := roster.find(roster.anchor)):
            wanted = known.with_first_address(first.address)
        else:
            wanted = known
        # The roster first: a `host.json` for high availability is useless without one.
        rosters.write(home, roster)
        if wanted != known:
            membership.write(home, wanted)

    @property
    def postgres_major(self) -> int | None:
        """The version of PostgreSQL that created this home's database."""
        try:
            return int((self.home.database / "PG_VERSION").read_text())
        except OSError, ValueError:
            return None

    def record_time(self, event: str) -> None:
        with suppress(OSError):
            (self.directory / event).touch()

    def recorded_time(self, event: str) -> float:
        """When `record_time` was last called for it; 0 if never."""
        try:
            return (self.directory / event).stat().st_mtime
        except OSError:
            return 0.0

    def located(self, roster: Roster) -> Roster:
        """The roster with this host in it, at an address that the others may not know yet."""
        known = roster.find(self.name)
        if known is not None and known.address == self.membership.address:
            return roster
        return roster.with_profile(self.profile)

    def own_entry(self, roster: Roster) -> Host:
        found = self.located(roster).find(self.name)
        assert found is not None
        return found

    def etcd_data(self, roster: Roster) -> Path:
        return self.config.home / "etcd" / f"{roster.epoch}-{self.own_entry(roster).seat}"

    def database_hosts(self, roster: Roster, primary: str = "") -> str:
        """libpq keywords that say where to look for the primary, the most likely place first."""
        hosts, sockets = self._candidates(roster, primary), str(self.postgres_sockets)
        # Running processes have the password of their start in their URL.
        password = (membership.read(self.config.home) or self.membership).cluster_password
        shared = make_conninfo(port=membership.POSTGRES_PORT, password=password)
        if "," not in sockets and self.name == (roster.anchor or primary):
            # Channel binding, which connections over TLS require, fails on a Unix socket.
            return make_conninfo(shared, host=sockets, channel_binding="disable")
        return make_conninfo(shared, host=",".join(host.address for host in hosts))

    def database_url(self, roster: Roster, primary: str = "") -> str:
        hosts = ",".join(
            f"{bracketed(host.address)}:{membership.POSTGRES_PORT}"
            for host in self._candidates(roster, primary)
        )
        url = (
            f"postgresql://objstore:{self.membership.cluster_password}@{hosts}/objstore"
            "?target_session_attrs=read-write&connect_timeout=2"
        )
        return f"{url}&sslmode=require&channel_binding=require" if self.uses_tls else url

    def _candidates(self, roster: Roster, primary: str) -> list[Host]:
        members = sorted(self.located(roster).members, key=lambda host: host.name != primary)
        return [host for host in members if roster.anchor in ("", host.name)]

    def redis_of(self, host: Host, authority: str) -> Membership:
        """A member's Redis, in the form that `EmbeddedRedis` takes."""
        return replace(
            self.membership,
            address=host.address,
            password=self.membership.cluster_password,
            redis_url="",
            authority=authority if self.uses_tls else "",
        )

    @property
    def relay_url(self) -> str:
        password = self.membership.cluster_password
        return f"unix://{quote(str(self.relay_socket))}?db=0&password={password}"


def replace_quickly(path: Path, content: bytes) -> None:
    """Replace a file that means nothing after a restart: atomically, but without an fsync.

    On a full disk it is overwritten instead, and padded with spaces.
    """
    try:
        _replace(path, content)
    except OSError as error:
        if error.errno != errno.ENOSPC or not strict_paths.exists(path):
            raise
        with path.open("r+b", buffering=0) as file:
            file.write(content.ljust(path.stat().st_size))


def _replace(path: Path, content: bytes) -> None:
    descriptor, draft = tempfile.mkstemp(prefix=f".{path.name}.", dir=path.parent)
    try:
        with os.fdopen(descriptor, "wb") as file:
            file.write(content)
        os.replace(draft, path)
    except BaseException:
        os.unlink(draft)
        raise
