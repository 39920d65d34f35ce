"""`cluster init`, `cluster token` and `cluster join`. See docs/formats/node-protocol.md."""

from __future__ import annotations

import hmac
import json
import re
import secrets
import socket
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import msgspec
import urllib3
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from msgspec.structs import replace as replace_fields

from objstore_core.base.config import Config
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import replace_durably
from objstore_features.switching import folders
from objstore_site.failover import members, rotation, urls
from objstore_site.failover import roster as rosters
from objstore_site.failover.reports import read_view
from objstore_site.failover.site import Site
from objstore_site.home import membership
from objstore_site.home.database_path import has_files
from objstore_site.home.directory import Home
from objstore_site.home.drives import remember_drives, validate_drives
from objstore_site.home.membership import Membership
from objstore_site.system import network
from storage_nodes.node import invitations, tls
from storage_nodes.node.keyfile import load_or_create

_TOKEN = re.compile(r"([0-9a-f]{64})@([0-9a-z.-]{1,253}|\[[0-9a-f:.]{2,45}\]):([0-9]{1,5})(/tls)?")
_MAX_INVITATION_BYTES = 1 << 20
# Each key seals one message.
_NONCE = bytes(12)


def init(
    config: Config, address: str, zone: str, *, use_tls: bool = False, use_ha: bool = True
) -> Membership:
    """Make this home, new or in use, the first host. It takes effect at the next start.

    Run again, it changes the address and the zone, but not whether the cluster is highly available.
    """
    known = membership.read(config.home)
    if known and known.node:
        raise ConfigurationError("This host has already joined a cluster.")
    if folders.state_in(config.home) not in (None, folders.State.CONVERTED):
        raise ConfigurationError(
            "Other hosts could not read MinIO's files. Run `objstore volume convert` first."
        )
    made = Membership(
        address=network.own_address(address),
        zone=_zone(zone),
        password=known.password if known else secrets.token_hex(24),
        database_url=config.database.url if "DATABASE_URL" in config.explicit else "",
        redis_url=config.redis.url if "REDIS_URL" in config.explicit else "",
    )
    if known and bool(known.authority) != use_tls:
        raise ConfigurationError("Whether hosts use TLS cannot be changed after `cluster init`.")
    if known and known.is_ha and (made.database_url or not use_ha):
        raise ConfigurationError("This cluster is highly available, which cannot be turned off.")
    Home(config.home).prepare()
    if use_tls:
        made = replace(
            made, authority=tls.authority_pem(load_or_create(config.nodes.key_file).secret)
        )
    if known.is_ha if known else use_ha and not made.database_url:
        made = made.for_ha()
        if known is None:
            site = Site(config, made)
            roster = rosters.founded_by(site.profile, is_ha=True)
            rosters.write(config.home, replace_fields(roster, postgres_major=site.postgres_major))
    membership.write(config.home, made)
    return made


def ha_obstacle(config: Config, address: str) -> str:
    """Why a new cluster's first host could not run etcd and Patroni; empty if it could."""
    if membership.read(config.home) or "DATABASE_URL" in config.explicit:
        return ""
    taken = members.taken_port(network.own_address(address), members.HA_PORTS)
    return taken or members.unfit_volume(config.home)


def issue_token(config: Config, node_address: str | None) -> str:
    """`node_address` is where the database says that this host's first node listens."""
    host = membership.read(config.home)
    if (
        host is None
        or not node_address
        or f"//{network.bracketed(host.address)}:" not in node_address
    ):
        raise ConfigurationError(
            "Run `objstore cluster init --address ADDRESS` and restart the store first."
        )
    if rotation.read(config.home):
        raise ConfigurationError(
            "The cluster's password is being rotated. If that was interrupted, run `objstore"
            " cluster rotate-password` again."
        )
    if (view := read_view(config.home)) and view.lists_only_itself:
        raise ConfigurationError(
            "This host lists only itself, so it would found a second store if it were wiped."
            " Restart it with the list of all hosts."
        )
    secret = secrets.token_bytes(32)
    invitation = invitation_of(config, host)
    sealed = _cipher(secret).encrypt(_NONCE, json.dumps(invitation).encode(), None)
    state = config.home / "nodes" / membership.node_name(config.home)
    invitations.leave(state, _name(secret), sealed.hex())
    scheme, place = node_address.split("://")
    return f"{secret.hex()}@{place}{'/tls' if scheme == 'https' else ''}"


def invitation_of(config: Config, host: Membership) -> dict[str, Any]:
    """The keys and addresses that a joining host needs."""
    invitation: dict[str, Any] = {
        "keys": {name: file.read_text() for name, file in key_files(config).items()},
        "database_url": host.shared_database_url,
        "redis_url": host.shared_redis_url,
        "authority": host.authority,
    }
    if roster := rosters.read(config.home):
        invitation["roster"] = msgspec.to_builtins(roster)
    if roster and host.is_ha:
        # The URLs are for hosts of earlier releases, which know nothing of the roster.
        servers = urls.direct(Site(config, host), roster)
        invitation |= {"database_url": servers.database_url, "redis_url": servers.redis_url}
        invitation |= {"password": host.password, "own_redis_url": host.redis_url}
    return invitation


def join(
    config: Config, token: str, zone: str, drives: Sequence[str], address: str | None
) -> Membership:
    """Fetch the keys. Everything is checked before the token is spent, and no drive is touched."""
    match = _TOKEN.fullmatch(token.strip())
    if match is None or not 0 < int(match[3]) < 65536:
        raise ConfigurationError("That is not a token. Get one with `objstore cluster token`.")
    home, files, known = Home(config.home), key_files(config), membership.read(config.home)
    is_interrupted = known is not None and known.node and not strict_paths.exists(files["node"])
    if not is_interrupted and (
        known
        or has_files(home.database)
        or strict_paths.exists(files["node"])
        or strict_paths.exists(files["master"])
    ):
        raise ConfigurationError(f"{config.home} already belongs to a store. Use an empty --home.")
    paths, zone = validate_drives(config.home, drives), _zone(zone)
    for path in paths:
        if not strict_paths.is_dir(path):
            raise ConfigurationError(
                f"{path} is not a directory. Mount the disk there, or create it."
            )
    address = network.own_address(
        address or network.address_towards(match[2].strip("[]"), int(match[3]))
    )
    home.prepare()
    node = f"{'https' if match[4] else 'http'}://{match[2]}:{match[3]}"
    invitation = json.loads(_fetch(bytes.fromhex(match[1]), node))
    made = membership_of(invitation, address, zone, known.node if known else new_name())
    # First, so that an interrupted join cannot start as a cluster of its own.
    membership.write(config.home, made)
    if "roster" in invitation:
        rosters.write(config.home, msgspec.convert(invitation["roster"], rosters.Roster))
    remember_drives(config.home, paths)
    for name, file in files.items():
        file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        replace_durably(file, invitation["keys"][name])
    return made


def new_name() -> str:
    """A name for this host that no other has had."""
    label = re.sub(r"[^a-z0-9-]", "-", socket.gethostname().partition(".")[0].lower())[:16]
    return f"{label}-{secrets.token_hex(3)}"


def membership_of(invitation: dict[str, Any], address: str, zone: str, node: str) -> Membership:
    """The record of the host that accepts the invitation."""
    made = Membership(
        address=address,
        zone=zone,
        node=node,
        database_url=invitation["database_url"],
        redis_url=invitation["redis_url"],
        authority=invitation["authority"],
    )
    if "password" in invitation:
        made = replace(
            made,
            password=invitation["password"],
            database_url="",
            redis_url=invitation["own_redis_url"],
        ).for_ha()
    return made


def _fetch(secret: bytes, node: str) -> bytes:
    # This host cannot check the certificate yet; the token authenticates the answer instead.
    urllib3.disable_warnings(urllib3.exceptions.InsecureRequestWarning)
    pool = urllib3.PoolManager(cert_reqs="CERT_NONE")
    url = f"{node}/invitations/{_name(secret)}"
    try:
        with pool.request("POST", url, timeout=10, retries=False, preload_content=False) as answer:
            if answer.status != 200:
                raise ConfigurationError(
                    "The token is unknown, used or expired. Get a new one with `objstore"
                    " cluster token`."
                )
            return _cipher(secret).decrypt(
                _NONCE, bytes.fromhex(answer.read(_MAX_INVITATION_BYTES).decode()), None
            )
    except urllib3.exceptions.HTTPError as error:
        raise ConfigurationError(f"Cannot reach {node}; check the firewall. {error}") from None
    except InvalidTag, ValueError:
        raise ConfigurationError(f"{node} is not the host that issued the token.") from None


def key_files(config: Config) -> dict[str, Path]:
    """The node key is last: once it is written, a join is complete."""
    return {
        "master": config.crypto.master_key_file,
        "console": config.console.secret_key_file,
        "node": config.nodes.key_file,
    }


def _name(secret: bytes) -> str:
    return hmac.digest(secret, b"name", "sha256").hex()


def _cipher(secret: bytes) -> AESGCM:
    return AESGCM(hmac.digest(secret, b"key", "sha256"))


def _zone(text: str) -> str:
    if not (0 < len(text.strip()) <= 64 and text.isprintable()):
        raise ConfigurationError("A zone's name has 1 to 64 printable characters.")
    return text.strip()
