"""Finds out what a listed host holds, and completes its home from an invitation."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any, TypeVar

import msgspec

from objstore_core.base import key_files
from objstore_core.base.config import Config
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io import damaged_files, strict_paths
from objstore_site.discovery import addresses
from objstore_site.discovery.messages import Answer, Greeting, State
from objstore_site.failover import founding, retired_passwords, rotation
from objstore_site.failover import roster as rosters
from objstore_site.home import contents, location, membership
from objstore_site.home.database_path import has_files
from objstore_site.home.directory import Home
from objstore_site.home.drives import remember_drives, validate_drives
from objstore_site.hosts import joining
from objstore_site.system.complaint import Complaint
from storage_nodes.node.identity import IDENTITY
from storage_nodes.node.keyfile import load_or_create
from storage_nodes.volumes import probe, volume

Content = TypeVar("Content")

_MAX_ZONE_LENGTH = 64


def describe(config: Config, drives: Sequence[Path]) -> Greeting:
    """A host is empty only if its home and all its drives can be seen to be."""
    home, responsive = config.home, probe.responsive(drives)
    host, roster = _if_intact(membership.read, home, "host"), stored_roster(home)
    identities = (config.nodes.key_file, *(path / IDENTITY for path in responsive))
    store = next(filter(None, map(location.cluster_of, identities)), config.cluster.id)
    name = (host.node or membership.FIRST_NODE) if host else ""
    has_keys = all(_read_key(*one) for one in joining.key_files(config).items())
    recorded = location.newest([home, *responsive])
    if host and (roster or not host.is_ha):
        # The only host that may be the primary does not wait for others.
        is_anchor = roster.anchor == name if roster else not host.node
        state = State.MEMBER if has_keys or is_anchor else State.INCOMPLETE
    elif host or (recorded and recorded.has_other_hosts):
        state = State.INCOMPLETE
    elif os.path.exists(config.nodes.key_file):
        is_unfinished = founding.is_marked(home) and not (roster and roster.revision)
        was_member = strict_paths.may_exist(home / "keys/host.json") or roster is not None
        state = State.INCOMPLETE if was_member and not is_unfinished else State.SINGLE
    else:
        has_data = store or has_files(Home(home).database) or any(map(_has_entries, responsive))
        is_hidden = len(responsive) < len(drives) or strict_paths.may_exist(config.nodes.key_file)
        state = State.INCOMPLETE if has_data or is_hidden else State.EMPTY
    hosts, address = founding.listed_hosts(config), config.cluster.listed_as
    has_database = os.path.exists(Home(home).database / "PG_VERSION")
    return Greeting(
        address=address, hosts=hosts, state=state, store=store, name=name, has_database=has_database
    )


def stored_roster(home: Path) -> rosters.Roster | None:
    """None if it is missing or damaged."""
    return _if_intact(rosters.read, home, "members")


def prepare(config: Config, drives: Sequence[Path]) -> None:
    """Name a new home's drives before its agent announces the nodes, and renew damaged settings."""
    # A home that was rebuilt by hand has the store, but no list of drives.
    has_drives = os.path.exists(config.home / "drives") or os.path.exists(
        config.home / "drives.json"
    )
    if drives and not (contents.holds_store(config.home) and has_drives):
        remember_drives(config.home, validate_drives(config.home, list(map(str, drives))))
    if damaged_files.is_damaged_json(settings := config.home / "keys/settings.json"):
        damaged_files.renew(settings, '{"version": 1}\n')  # the command and the database have them


def found(config: Config, own: Greeting, *, use_tls: bool) -> None:
    """Make this home the first host. If that is interrupted, it counts as a single store."""
    if obstacle := joining.ha_obstacle(config, own.address):
        raise Complaint(f"This host cannot found the cluster. {obstacle}")
    if own.state is State.EMPTY:
        founding.mark(config.home)
    load_or_create(config.nodes.key_file)
    joining.init(config, own.address, own.address[:_MAX_ZONE_LENGTH], use_tls=use_tls)


def join(config: Config, own: Greeting, offer: Answer) -> str:
    """Take the place that the cluster has for this address, or a new one. Returns the name."""
    assert offer.invitation is not None
    roster = msgspec.convert(offer.invitation["roster"], rosters.Roster)
    name, address, zone = offer.known_as, own.address, own.address[:_MAX_ZONE_LENGTH]
    if former := roster.find(name):
        zone = former.profile.zone or zone
        address = former.address if addresses.is_local(former.address) else address
        # Its further nodes were inside the lost home, and end only when it is replaced.
        is_home_lost = not (
            own.name or own.has_database or strict_paths.exists(config.home / "drives")
        )
        if len(former.profile.nodes) > 1 and is_home_lost:
            name = ""
    name = name or joining.new_name()
    node = "" if name == membership.FIRST_NODE else name
    if offer.is_founding:
        founding.mark(config.home)
    # The roster first, so that an interrupted join is never taken for a single store.
    rosters.write(config.home, roster)
    host = joining.membership_of(offer.invitation, address, zone, node)
    is_only_primary = name == roster.anchor and own.has_database
    if (kept := _if_intact(membership.read, config.home, "host")) and kept.password:
        password = _later_password(
            config, kept.password, offer.invitation, prefers_own=is_only_primary
        )
        host = replace(host, password=password)
    retired_passwords.add(config.home, offer.invitation.get("retired_passwords", ()))
    membership.write(config.home, host)
    rotation.forget(config.home)
    list(_renew_keys(config, offer.invitation))
    return name


def catch_up(config: Config, invitation: dict[str, Any]) -> Iterator[str]:
    """Take what was rotated since a snapshot of this home. Yields what it has renewed."""
    host, own = membership.read(config.home), stored_roster(config.home)
    roster = msgspec.convert(invitation["roster"], rosters.Roster)
    if host is None or not host.is_ha:
        return
    is_ahead = own is not None and own.is_newer_than(roster)
    password = _later_password(config, host.password, invitation, prefers_own=is_ahead)
    retired_passwords.add(config.home, invitation.get("retired_passwords", ()))
    if password != host.password:
        rotation.forget(config.home)
        membership.write(config.home, replace(host, password=password))
        yield "the cluster's password"
    if not is_ahead:
        yield from _renew_keys(config, invitation)


def has_retired_password(config: Config, invitation: dict[str, Any]) -> bool:
    """Whether the inviting host has missed a rotation that this one knows of."""
    return rotation.fingerprint(_password_in(invitation)) in retired_passwords.read(config.home)


def _later_password(
    config: Config, own: str, invitation: dict[str, Any], *, prefers_own: bool
) -> str:
    """`prefers_own` decides if neither is known to be retired, as after an earlier release."""
    if has_retired_password(config, invitation):
        return own
    if rotation.fingerprint(own) in invitation.get("retired_passwords", ()):
        return _password_in(invitation) or own
    return own if prefers_own else str(invitation.get("password", own))


def _password_in(invitation: dict[str, Any]) -> str:
    return str(invitation.get("password") or invitation.get("unconfirmed_password", ""))


def follow_address(config: Config, own: Greeting) -> None:
    """Record the listed address, if the former one is no longer this host's."""
    host = membership.read(config.home)
    if host is None or host.address == own.address:
        return
    if host.address in own.hosts:
        raise Complaint(
            f"{config.home} is the home of {host.address}, but this host is {own.address}. Give it"
            " its own volumes, or empty ones."
        )
    if not addresses.is_local(host.address):
        membership.write(config.home, replace(host, address=own.address))


def _renew_keys(config: Config, invitation: dict[str, Any]) -> Iterator[str]:
    """A key that can be read gives way only to a later generation of itself."""
    for name, file in joining.key_files(config).items():
        own, text = _read_key(name, file), invitation["keys"][name]
        if own is None:
            file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            damaged_files.renew(file, text)
            yield file.name
        elif isinstance(own, key_files.KeyFile):
            theirs = key_files.parse(key_files.Kind(name), text)
            if theirs.follows(own) and not own.follows(theirs):
                key_files.install(key_files.Kind(name), file, theirs)
                yield file.name


def _read_key(name: str, file: Path) -> key_files.KeyFile | str | None:
    text = (damaged_files.read_text(file) or "").strip()
    with suppress(ValueError):
        return (text or None) if name == "console" else key_files.parse(key_files.Kind(name), text)
    return None


def _if_intact(read: Callable[[Path], Content | None], home: Path, name: str) -> Content | None:
    """A wrong permission or a later version is no damage, and is raised."""
    try:
        return read(home)
    except ConfigurationError:
        if damaged_files.is_damaged_json(home / "keys" / f"{name}.json"):
            return None
        raise


def _has_entries(drive: Path) -> bool:
    with suppress(FileNotFoundError):
        return bool(volume.entries(drive))
    return False
