"""The files of the master key and the node key, each with all generations of its key.

See docs/formats/keys.md. Storage nodes import this module, so it must not load `cryptography`.
"""

from __future__ import annotations

import fcntl
import hmac
import json
import math
import os
import secrets
from dataclasses import dataclass, field, replace
from enum import StrEnum
from pathlib import Path
from time import monotonic
from typing import Any
from uuid import UUID

from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io.files import replace_durably

KEY_BYTES = 32
# A running process notices a changed file within this time.
RELOAD_S = 1.0
EXPORT_RECORD = "exported.json"
_VERSION = 2


class Kind(StrEnum):
    MASTER = "master"
    NODE = "node"


class Phase(StrEnum):
    """How far the rotation to a file's newest key has come, in order."""

    STAGED = "staged"  # accepted, but not used yet
    ACTIVE = "active"  # used, and its predecessor is still accepted
    FINISHED = "finished"

    def reached(self, other: Phase) -> bool:
        return list(Phase).index(self) >= list(Phase).index(other)


@dataclass(frozen=True, slots=True)
class Generation:
    secret: bytes = field(repr=False)
    # Unix time at which the rotation away from this key finished.
    retired: float | None = None


@dataclass(frozen=True, slots=True)
class KeyFile:
    """The contents of a key file. `generations` starts with the oldest."""

    generations: tuple[Generation, ...]
    phase: Phase = Phase.FINISHED
    # Only a node key has one.
    cluster: UUID | None = None

    @property
    def used(self) -> tuple[Generation, ...]:
        """The generations that have been or are in use: all but a staged one."""
        return self.generations[:-1] if self.phase is Phase.STAGED else self.generations

    @property
    def current(self) -> bytes:
        """The key that encrypts or signs."""
        return self.used[-1].secret

    @property
    def accepted(self) -> tuple[bytes, ...]:
        """The current key, followed during a rotation by the other one."""
        if self.phase is Phase.FINISHED:
            return (self.current,)
        return self.current, self.generations[-1 if self.phase is Phase.STAGED else -2].secret

    @property
    def fingerprints(self) -> list[str]:
        return [fingerprint(one.secret, self.cluster) for one in self.generations]

    def staged(self) -> KeyFile:
        """This file with a new random key, which no process uses yet."""
        added = Generation(secrets.token_bytes(KEY_BYTES))
        return replace(self, generations=(*self.used, added), phase=Phase.STAGED)

    def activated(self) -> KeyFile:
        return replace(self, phase=Phase.ACTIVE)

    def finished(self, now: float) -> KeyFile:
        *earlier, previous, newest = self.generations
        generations = (*earlier, replace(previous, retired=int(now)), newest)
        return replace(self, generations=generations, phase=Phase.FINISHED)

    def follows(self, other: KeyFile) -> bool:
        """Whether this file can replace `other`: it loses no used key, and undoes no step."""
        ours, kept = self.fingerprints, other.fingerprints[: len(other.used)]
        if ours == other.fingerprints:
            return self.phase.reached(other.phase)
        return ours[: len(kept)] == kept and len(ours) > len(kept)

    def to_text(self) -> str:
        """Version 2, which only a rotation writes."""
        stored: dict[str, Any] = {"version": _VERSION, "phase": self.phase}
        if self.cluster is not None:
            stored["cluster"] = str(self.cluster)
        stored["keys"] = [
            {"key": one.secret.hex(), "retired": one.retired} for one in self.generations
        ]
        return json.dumps(stored) + "\n"


def fingerprint(secret: bytes, cluster: UUID | None) -> str:
    """A name for a key that may be shown."""
    scope = cluster.bytes if cluster else b""
    return hmac.digest(secret, b"fingerprint" + scope, "sha256").hex()[:16]


def parse(kind: Kind, text: str) -> KeyFile:
    """Read either version; ValueError if the text is neither."""
    text = text.strip()
    if kind is Kind.MASTER and not text.startswith("{"):
        return KeyFile((Generation(_secret(text)),))
    try:
        stored = json.loads(text)
        if ("cluster" in stored) != (kind is Kind.NODE):
            raise ValueError(f"not a {kind} key")
        cluster = UUID(stored["cluster"]) if kind is Kind.NODE else None
        if kind is Kind.NODE and "version" not in stored:
            return KeyFile((Generation(_secret(stored["key"])),), cluster=cluster)
        if stored["version"] != _VERSION or len(stored["keys"]) < 2:
            raise ValueError("unknown version")
        generations = tuple(
            Generation(_secret(one["key"]), None if one["retired"] is None else int(one["retired"]))
            for one in stored["keys"]
        )
        return KeyFile(generations, Phase(stored["phase"]), cluster)
    except (KeyError, TypeError, AttributeError) as error:
        raise ValueError(f"not a {kind} key") from error


def read(kind: Kind, path: Path) -> KeyFile:
    """ConfigurationError if the file is missing, unreadable or damaged."""
    try:
        return parse(kind, path.read_text())
    except FileNotFoundError:
        raise ConfigurationError(f"There is no {kind} key at {path}.") from None
    except OSError as error:
        raise ConfigurationError(
            f"The {kind} key {path} cannot be read: {error.strerror}."
        ) from None
    except ValueError:
        raise ConfigurationError(f"The {kind} key {path} is damaged.") from None


def install(kind: Kind, path: Path, new: KeyFile) -> None:
    """Replace the file atomically, unless that would lose a key or undo a step of a rotation."""
    path = path.resolve()
    try:
        # Several nodes and the command may share the file.
        lock = os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not new.follows(read(kind, path)):
                raise ConfigurationError(f"{path} has a different or newer {kind} key.")
            replace_durably(path, new.to_text(), like=path.stat())
        finally:
            os.close(lock)
    except OSError as error:
        raise ConfigurationError(f"{path} cannot be written: {error.strerror}.") from None


def is_writable(path: Path) -> bool:
    """Whether `install` can replace the file."""
    path = path.resolve()
    return os.access(path.parent, os.W_OK) and not os.statvfs(path).f_flag & os.ST_RDONLY


def exported_fingerprints(node_key_file: Path) -> list[str]:
    """The keys that this host's last `keys export` held."""
    try:
        return [str(one) for one in json.loads(node_key_file.with_name(EXPORT_RECORD).read_text())]
    except OSError, ValueError, TypeError:
        return []


class WatchedKeyFile:
    """A key file as it is now. A missing, damaged or unrelated file leaves the last good keys."""

    def __init__(self, kind: Kind, path: Path, keys: KeyFile) -> None:
        self._kind, self._path, self._keys = kind, path, keys
        self._reload_at = -math.inf

    def get(self) -> KeyFile:
        """At most `RELOAD_S` old, and the same object until the contents change."""
        return self.reload() if monotonic() >= self._reload_at else self._keys

    def reload(self) -> KeyFile:
        self._reload_at = monotonic() + RELOAD_S
        try:
            found = read(self._kind, self._path)
        except ConfigurationError:
            return self._keys
        if found != self._keys and found.follows(self._keys):
            self._keys = found
        return self._keys


def _secret(text: str) -> bytes:
    secret = bytes.fromhex(text)
    if len(secret) != KEY_BYTES:
        raise ValueError(f"a key has {KEY_BYTES} bytes")
    return secret
