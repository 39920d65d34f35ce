"""The node key: which cluster this host belongs to, and the secret its machines share.

Made once on the first host and copied to the others; nothing in the database can replace it.
"""

from __future__ import annotations

import json
import secrets
from dataclasses import dataclass, field
from pathlib import Path
from uuid import UUID, uuid4

from objstore_core.base import key_files
from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import create_durably
from objstore_core.base.key_files import Generation, KeyFile, Kind, WatchedKeyFile


class FileSecret(bytes):
    """A node key as it was read, with its file.

    Connections hold their secret for the life of a process. They sign and verify with
    `latest(secret)`, and so follow a rotation.
    """

    file: WatchedKeyFile


@dataclass(frozen=True, kw_only=True)
class NodeKey:
    """Cluster id and shared secret. The secret is never shown."""

    cluster: UUID
    secret: bytes = field(repr=False)

    @property
    def fingerprints(self) -> list[str]:
        """Of all generations, oldest first."""
        generations = latest(self.secret).generations
        return [key_files.fingerprint(one.secret, self.cluster) for one in generations]

    @property
    def fingerprint(self) -> str:
        return self.fingerprints[-1]


def latest(secret: bytes) -> KeyFile:
    """What the file of `secret` holds now. A secret without a file stands for itself."""
    return secret.file.get() if isinstance(secret, FileSecret) else KeyFile((Generation(secret),))


def load(path: Path) -> NodeKey:
    """Read the key; ConfigurationError in one sentence when it cannot be used."""
    keys = key_files.read(Kind.NODE, path)
    assert keys.cluster is not None
    secret = FileSecret(keys.current)
    secret.file = WatchedKeyFile(Kind.NODE, path, keys)
    return NodeKey(cluster=keys.cluster, secret=secret)


def load_or_create(path: Path) -> NodeKey:
    """The key at `path`, made for a new cluster when there is none."""
    if not strict_paths.exists(path):
        create(path, uuid4())
    return load(path)


def create(path: Path, cluster: UUID) -> None:
    """Make a key for that cluster durably, unless there is one. Of rival makers one wins."""
    path.parent.mkdir(parents=True, exist_ok=True)
    key = {"cluster": str(cluster), "key": secrets.token_hex(32)}
    create_durably(path, json.dumps(key) + "\n")
