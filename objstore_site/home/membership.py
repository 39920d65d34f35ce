"""`keys/host.json`: what `cluster init` or `cluster join` recorded about this host."""

from __future__ import annotations

import json
import re
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from urllib.parse import quote

from objstore_core.base.config import apply_flags, config
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io.files import replace_durably
from objstore_core.base.settings.sources import RawValue
from objstore_site.home import remembered
from objstore_site.system.network import bracketed

POSTGRES_PORT, REDIS_PORT = 5432, 6379
FIRST_NODE = "node-1"
# It exists while a new cluster waits for its listed hosts.
FOUNDING_FILE = "keys/founding"
# The second version is for high availability, and keeps earlier releases from starting the host.
_VERSION, HA_VERSION = 1, 2
_EMBEDDED_URL = re.compile(
    rf"postgresql://objstore:([0-9a-f]{{48}})@([^,/]+):{POSTGRES_PORT}/objstore"
    r"(\?sslmode=require&channel_binding=require)?"
)


@dataclass(frozen=True, kw_only=True, repr=False)
class Membership:
    """A joined host has a `node` name.

    Every host of a highly available cluster has the `password` of the embedded servers. Otherwise
    only the first has it, and the others have URLs.
    """

    address: str
    zone: str
    password: str = ""
    node: str = ""
    database_url: str = ""
    redis_url: str = ""
    # The certificate of the cluster's authority, if hosts use TLS.
    authority: str = ""
    version: int = _VERSION

    @property
    def is_ha(self) -> bool:
        return self.version == HA_VERSION

    @property
    def cluster_password(self) -> str:
        """The password of the embedded servers; empty if the cluster has its own database."""
        if not self.database_url:
            return self.password
        match = _EMBEDDED_URL.fullmatch(self.database_url)
        return match[1] if match and self.node else ""

    def uses_cluster_database(self, database_url: str) -> bool:
        """Whether a host with this setting uses the cluster's embedded database."""
        return bool(self.cluster_password) and database_url in ("", self.database_url)

    @property
    def first_address(self) -> str:
        """Where the embedded servers run, without high availability."""
        match = _EMBEDDED_URL.fullmatch(self.database_url)
        return match[2].strip("[]") if match else self.address

    def with_first_address(self, address: str) -> Membership:
        """A joined host's record after the first host has moved."""
        old, new = (
            f"{self.cluster_password}@{bracketed(one)}:" for one in (self.first_address, address)
        )
        return replace(
            self,
            database_url=self.database_url.replace(old, new),
            redis_url=self.redis_url.replace(old, new),
        )

    def for_ha(self) -> Membership:
        """The same host with high availability, where the roster says where the servers are."""
        password = self.cluster_password
        own_redis = "" if f":{password}@" in self.redis_url else self.redis_url
        return replace(
            self, password=password, database_url="", redis_url=own_redis, version=HA_VERSION
        )

    @property
    def shared_database_url(self) -> str:
        place = f"{bracketed(self.address)}:{POSTGRES_PORT}"
        embedded = f"postgresql://objstore:{self.password}@{place}/objstore"
        if self.authority:
            # Channel binding proves the server's identity by the password.
            embedded += "?sslmode=require&channel_binding=require"
        return self.database_url or embedded

    @property
    def shared_redis_url(self) -> str:
        place = f":{self.password}@{bracketed(self.address)}:{REDIS_PORT}/0"
        secured = f"rediss://{place}?ssl_ca_data={quote(self.authority, safe='')}"
        return self.redis_url or (secured if self.authority else f"redis://{place}")


def read(home: Path) -> Membership | None:
    file = home / "keys" / "host.json"
    try:
        found = Membership(**json.loads(file.read_bytes()))
        if found.version not in (_VERSION, HA_VERSION):
            raise ValueError(f"version {found.version} is not supported")
    except FileNotFoundError, NotADirectoryError:
        return None
    except (OSError, ValueError, TypeError) as error:
        raise ConfigurationError(f"{file} cannot be read: {error}.") from None
    return found


def write(home: Path, membership: Membership) -> None:
    replace_durably(home / "keys" / "host.json", json.dumps(asdict(membership), indent=2) + "\n")


def has_joined(home: Path) -> bool:
    membership = read(home)
    return bool(membership and membership.node)


def node_name(home: Path, number: int = 1) -> str:
    membership = read(home)
    return membership.node if membership and membership.node else f"node-{number}"


def apply() -> None:
    """Use the recorded addresses and settings for those that were not given."""
    membership = read(config().home)
    if membership is not None:
        remembered.apply()
        recorded = {
            "OBJSTORE_NODES_HOST": membership.address,
            "OBJSTORE_NODES_TLS": "true" if membership.authority else "",
            "DATABASE_URL": membership.database_url,
            "REDIS_URL": membership.redis_url,
        }
        unset = recorded.keys() - config().explicit
        apply_flags(
            {name: RawValue(recorded[name], "host.json") for name in unset if recorded[name]}
        )
