"""`keys/rotation.json`: how far this host has got in a change of the cluster's password.

The members' authority derives from the password. Every host passes each stage before any enters
the next, so that any two hosts can always talk to each other. Only `USE`, which changes no
certificate, may be entered while a host is down.
"""

from __future__ import annotations

import hashlib
import shutil
from dataclasses import replace
from enum import IntEnum
from pathlib import Path

import msgspec

from objstore_core.base.errors import ConfigurationError, InvalidRequest
from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import replace_durably
from objstore_core.base.names import is_hex
from objstore_site.failover import retired_passwords
from objstore_site.home import membership
from objstore_site.home.database_path import sync_directory
from storage_nodes.node import invitations

_VERSION = 1


class Stage(IntEnum):
    TRUST = 1  # both authorities are trusted
    SIGN = 2  # this host's certificate is from the new one
    USE = 3  # PostgreSQL and Redis have the new password
    DONE = 4  # the former authority is no longer trusted, and the file is deleted


class Rotation(msgspec.Struct, frozen=True, kw_only=True):
    version: int = _VERSION
    former: str
    new: str
    stage: Stage


class Step(msgspec.Struct, frozen=True, kw_only=True):
    """A request to an agent."""

    password: str
    stage: Stage


class Progress(msgspec.Struct, frozen=True, kw_only=True):
    """What a host reports. Without a rotation, it is `DONE` with its present password."""

    fingerprint: str
    stage: Stage


def fingerprint(password: str) -> str:
    return hashlib.sha256(f"fingerprint {password}".encode()).hexdigest()[:16]


def progress(password: str, rotation: Rotation | None) -> Progress:
    if rotation is None:
        return Progress(fingerprint=fingerprint(password), stage=Stage.DONE)
    return Progress(fingerprint=fingerprint(rotation.new), stage=rotation.stage)


def read(home: Path) -> Rotation | None:
    try:
        found = msgspec.json.decode(_file(home).read_bytes(), type=Rotation)
        if found.version != _VERSION:
            raise ValueError(f"version {found.version} is not supported")
    except FileNotFoundError, NotADirectoryError:
        return None
    except (OSError, ValueError, msgspec.DecodeError) as error:
        raise ConfigurationError(
            f"{_file(home)} cannot be read ({error}). Copy it from another host of the cluster."
        ) from None
    return found


def is_next(home: Path, step: Step) -> bool:
    """False if this host has taken the step already. Raises `InvalidRequest` if it may not."""
    host, found = membership.read(home), read(home)
    if host is None or not host.is_ha or not is_hex(step.password, 48):
        raise InvalidRequest("This needs a highly available cluster and a password of its form.")
    now = progress(host.password, found)
    if now.fingerprint == fingerprint(step.password):
        is_allowed = step.stage <= now.stage + 1
        if step.stage <= now.stage:
            return False
    else:
        is_allowed = step.stage is Stage.TRUST and now.stage in (Stage.TRUST, Stage.DONE)
    if not is_allowed:
        raise InvalidRequest("It is at another stage of a rotation. Run the command again.")
    return True


def advance(home: Path, step: Step) -> None:
    """Record a step, which the runner then applies to the servers. It may be repeated."""
    if not is_next(home, step):
        return
    host, found = membership.read(home), read(home)
    assert host is not None
    if step.stage is Stage.DONE:
        _file(home).unlink()
        sync_directory(_file(home).parent)
        return
    former = found.former if found else host.password
    if step.stage is Stage.USE:
        retired_passwords.add(home, [fingerprint(former)])
        membership.write(home, replace(host, password=step.password))
    # They hold the former password.
    for folder in strict_paths.glob(home / "nodes", f"*/{invitations.FOLDER}"):
        shutil.rmtree(folder, ignore_errors=True)
    write(home, Rotation(former=former, new=step.password, stage=step.stage))


def write(home: Path, rotation: Rotation) -> None:
    text = msgspec.json.format(msgspec.json.encode(rotation)).decode()
    replace_durably(_file(home), f"{text}\n")


def forget(home: Path) -> None:
    """For a host whose cluster has finished the rotation without it."""
    _file(home).unlink(missing_ok=True)


def _file(home: Path) -> Path:
    return home / "keys" / "rotation.json"
