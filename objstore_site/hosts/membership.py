"""`keys/host.json`: what `cluster init` or `cluster join` recorded about this host."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass
from pathlib import Path
from urllib.parse import quote

from core.config import apply_flags, config
from core.errors import ConfigurationError
from core.io.files import replace_durably
from core.settings.sources import RawValue

POSTGRES_PORT, REDIS_PORT = 5432, 6379
_VERSION = 1


@dataclass(frozen=True, kw_only=True, repr=False)
class Membership:
    """The first host has a `password` for its embedded servers; a joined one has a `node` name."""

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
    def shared_database_url(self) -> str:
        embedded = f"postgresql://objstore:{self.password}@{self.address}:{POSTGRES_PORT}/objstore"
        if self.authority:
            # Channel binding proves the server's identity by the password.
            embedded += "?sslmode=require&channel_binding=require"
        return self.database_url or embedded

    @property
    def shared_redis_url(self) -> str:
        place = f":{self.password}@{self.address}:{REDIS_PORT}/0"
        secured = f"rediss://{place}?ssl_ca_data={quote(self.authority, safe='')}"
        return self.redis_url or (secured if self.authority else f"redis://{place}")


def read(home: Path) -> Membership | None:
    file = home / "keys" / "host.json"
    try:
        found = Membership(**json.loads(file.read_bytes()))
        if found.version != _VERSION:
            raise ValueError(f"version {found.version} is not supported")
    except (FileNotFoundError, NotADirectoryError):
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
    """Use the recorded addresses for the settings that were not given."""
    membership = read(config().home)
    if membership is not None:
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
