"""What a member runs: the command line of etcd and the configuration of Patroni."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path
from typing import Any

from objstore_core.base.config import Config
from objstore_site.embedded import programs
from objstore_site.embedded.postgres import TUNING, USER, memory_settings
from objstore_site.failover import damage_mark
from objstore_site.failover.roster import Roster
from objstore_site.failover.site import Site
from objstore_site.home.membership import POSTGRES_PORT, REDIS_PORT
from objstore_site.processes import ports
from objstore_site.system.network import bracketed, listening_ip
from storage_nodes.volumes import volume

ETCD_CLIENT_PORT, ETCD_PEER_PORT, PATRONI_PORT = 2379, 2380, 8008
HA_PORTS = (ETCD_CLIENT_PORT, ETCD_PEER_PORT, PATRONI_PORT)
BACKUP_SLOT = "objstore_backup"
# Patroni takes these only from the cluster-wide configuration.
_SHARED_PARAMETERS = ("wal_level", "max_wal_senders", "max_worker_processes", "max_connections")
# The sessions of a host that is cut off hold their locks until they end.
_SILENCE = {
    "tcp_keepalives_idle": 4,
    "tcp_keepalives_interval": 2,
    "tcp_keepalives_count": 3,
    "tcp_user_timeout": 10_000,
    "wal_receiver_timeout": "10s",
    "wal_retrieve_retry_interval": "1s",
}


def peer_url(address: str) -> str:
    return f"https://{bracketed(address)}:{ETCD_PEER_PORT}"


def patroni_url(address: str) -> str:
    return f"https://{bracketed(address)}:{PATRONI_PORT}"


def patroni_file(config: Config) -> Path:
    return config.home / "ha" / "patroni.yml"


def obstacle(site: Site, roster: Roster) -> str:
    """Why this host cannot take on the servers that it does not run yet; empty if it can.

    Fetches their programs, which may take a minute.
    """
    if unfit := unfit_volume(site.config.home):
        return unfit
    runs_redis = not site.has_own_redis
    needed = list(HA_PORTS)
    try:
        programs.etcd()
        programs.postgresql(roster.postgres_major)
        if runs_redis:
            programs.redis_server()
        address = listening_ip(site.membership.address)
    except (RuntimeError, OSError) as error:
        return str(error)
    if not site.own_entry(roster).is_member:
        needed += [POSTGRES_PORT, REDIS_PORT] if runs_redis else [POSTGRES_PORT]
    return taken_port(address, needed)


def unfit_volume(home: Path) -> str:
    """Why etcd cannot keep its data in this home; empty if it can."""
    if volume.capabilities(home).shared_mmap is False:
        return f"The file system of {home} lacks the shared memory maps that etcd needs."
    return ""


def taken_port(address: str, needed: Iterable[int]) -> str:
    """A sentence about the first of these ports that cannot be used; empty if all can."""
    for port in needed:
        if why := ports.why_not(address, port):
            return f"Port {port} on {address} cannot be used: {why}."
    return ""


def etcd_command(site: Site, roster: Roster, program: Path | None = None) -> list[str]:
    """The `initial-*` options count only while the data directory is empty."""
    address, ip = site.membership.address, listening_ip(site.membership.address)
    peers = [host for host in site.located(roster).hosts if host.runs_etcd]
    pem, authority = site.directory / "host.pem", site.directory / "authority.pem"
    options = {
        "name": site.name,
        "data-dir": site.etcd_data(roster),
        "listen-peer-urls": peer_url(ip),
        "initial-advertise-peer-urls": peer_url(address),
        "listen-client-urls": f"https://{bracketed(ip)}:{ETCD_CLIENT_PORT}",
        "advertise-client-urls": f"https://{bracketed(address)}:{ETCD_CLIENT_PORT}",
        "initial-cluster": ",".join(f"{host.name}={peer_url(host.address)}" for host in peers),
        "initial-cluster-state": "new" if len(peers) == 1 else "existing",
        "initial-cluster-token": f"objstore-{roster.epoch}",
    }
    return etcd_with(program or programs.etcd(), options, pem, authority)


def etcd_with(program: Path, own: dict[str, Any], pem: Path, authority: Path) -> list[str]:
    """The command line of a member with these options, and those that every etcd here has."""
    # etcd 3.6 renamed its experimental options, and 3.7 refuses their former names.
    experimental = "experimental-" if programs.version_of(program) < (3, 6) else ""
    options = own | {
        # A host that comes back must not force an election, which would extend every lease.
        "pre-vote": "true",
        "auto-compaction-retention": "1",
        "enable-grpc-gateway": "true",
        # A host may connect from another of its addresses; its certificate is checked all the same.
        f"{experimental}peer-skip-client-san-verification": "true",
        "logger": "zap",
        "log-level": own.get("log-level", "warn"),
    }
    if experimental:
        options["snapshot-count"] = "10000"  # the default from 3.6 on
    for side in ("", "peer-"):
        options |= {f"{side}cert-file": pem, f"{side}key-file": pem}
        options |= {f"{side}trusted-ca-file": authority, f"{side}client-cert-auth": "true"}
    return [str(program), *(f"--{name}={value}" for name, value in options.items())]


def synchronous_settings(*, is_on: bool) -> dict[str, Any]:
    """When on, a commit waits for any one standby, and never for none.

    Nor is a copy of an earlier timeline promoted, whose LSN can be the highest if a rewind failed.
    """
    mode = "quorum" if is_on else False
    return {"synchronous_mode": mode, "synchronous_mode_strict": is_on, "check_timeline": is_on}


def patroni_config(site: Site, roster: Roster, max_connections: int) -> dict[str, Any]:
    """Only the anchor has a `bootstrap` section, so no other host ever creates a database."""
    host, place = site.own_entry(roster), bracketed(site.membership.address)
    ip = bracketed(listening_ip(site.membership.address))
    pem, authority = str(site.directory / "host.pem"), str(site.directory / "authority.pem")
    # Patroni reads these only at its start, and asks them for etcd's members when one fails. This
    # host is always among them, because it may become a voter later.
    seeds = sorted({host.address, *(one.address for one in site.located(roster).voters)})
    may_promote = roster.may_lead(host) and not damage_mark.is_deposed(site, roster.epoch)
    config = {
        "scope": "objstore",
        "name": site.name,
        "log": {"deduplicate_heartbeat_logs": True},
        "etcd3": {
            "hosts": [f"{bracketed(seed)}:{ETCD_CLIENT_PORT}" for seed in seeds],
            "protocol": "https",
            "cacert": authority,
            "cert": pem,
            "key": pem,
        },
        "restapi": {
            "listen": f"{ip}:{PATRONI_PORT}",
            "connect_address": f"{place}:{PATRONI_PORT}",
            "certfile": pem,
            "cafile": authority,
            "verify_client": "required",
        },
        "ctl": {"cacert": authority, "certfile": pem, "keyfile": pem},
        "postgresql": {
            "listen": f"{ip}:{POSTGRES_PORT}",
            "connect_address": f"{place}:{POSTGRES_PORT}",
            **_postgresql(site, roster, pem),
        },
        "watchdog": {"mode": "off"},
        "tags": {"nofailover": not may_promote, "nosync": not roster.may_lead(host)},
    }
    if roster.anchor == site.name:
        config["bootstrap"] = {"dcs": cluster_wide(max_connections)}
    return config


def _postgresql(site: Site, roster: Roster, pem: str) -> dict[str, Any]:
    login = {"username": USER, "password": site.membership.cluster_password}
    remote = dict(login)
    parameters: dict[str, Any] = {
        name: value
        for name, value in TUNING.items()
        if name not in (*_SHARED_PARAMETERS, "listen_addresses")
    }
    parameters |= memory_settings(site.config.database.shared_buffers)
    parameters |= {**_SILENCE, "unix_socket_directories": str(site.postgres_sockets), "ssl": "off"}
    if site.uses_tls:
        parameters |= {"ssl": "on", "ssl_cert_file": pem, "ssl_key_file": pem}
        remote |= {"sslmode": "require", "channel_binding": "require"}
    network = "hostssl" if site.uses_tls else "host"
    return {
        "bin_dir": str(programs.postgresql(roster.postgres_major)),
        "data_dir": str(site.home.database),
        "pgpass": str(site.postgres_sockets / "pgpass"),
        "use_unix_socket": True,
        "authentication": {"superuser": login, "replication": remote, "rewind": dict(remote)},
        "parameters": parameters,
        "pg_hba": [
            "local all all trust",
            "local replication all trust",
            f"{network} all {USER} all scram-sha-256",
            f"{network} replication {USER} all scram-sha-256",
        ],
        # With a slot, a clone's stream of WAL could confirm commits as if it were a standby.
        "basebackup": ["no-slot", {"checkpoint": "fast"}],
        "no_rewind_if_exists": str(site.standby_file),  # see `patroni_main.py`
        # Patroni would delete the only copy here before it has another. The agent clones instead.
        "remove_data_directory_on_rewind_failure": False,
        "remove_data_directory_on_diverged_timelines": False,
    }


def cluster_wide(max_connections: int) -> dict[str, Any]:
    """The defaults of Patroni's dynamic configuration."""
    parameters = {name: TUNING[name] for name in _SHARED_PARAMETERS}
    return {
        # The shortest lease that Patroni allows. It bounds the failover after a cut.
        "ttl": 20,
        "loop_wait": 1,
        "retry_timeout": 5,
        # After a crash, promote a standby instead of waiting for recovery.
        "primary_start_timeout": 0,
        # A primary that every member can reach keeps running while etcd is down.
        "failsafe_mode": True,
        # The quorum already decides who has every commit. The default of 1 MB could rule out all.
        "maximum_lag_on_failover": 1 << 40,
        **synchronous_settings(is_on=False),
        "slots": {BACKUP_SLOT: {"type": "physical"}},
        "postgresql": {
            "use_pg_rewind": True,
            "parameters": {**parameters, "max_connections": max_connections},
        },
    }
