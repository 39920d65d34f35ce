"""The node key of a home whose keys were lost with its database.

A home without a node key would make one for a new cluster, and refuse all its drives.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any
from uuid import UUID

import psycopg

from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io import strict_paths
from storage_nodes.node import keyfile


def keep_cluster(key_file: Path, cluster: str) -> str:
    """Make a node key for that cluster where there is none; what was done, in a sentence."""
    if strict_paths.exists(key_file):
        known = str(keyfile.load(key_file).cluster)
        if known != cluster:
            raise ConfigurationError(
                f"{key_file} belongs to cluster {known}, but the drives belong to {cluster}."
                " Restore the matching node key."
            )
        return ""
    keyfile.create(key_file, UUID(cluster))
    return f"Created a new node key at {key_file}. Copy it to every host with drives."


def adopt_key(connection: psycopg.Connection[tuple[Any, ...]], key_file: Path) -> str:
    """Let nodes register with this home's key if the journal names another; a note if it does."""
    key = keyfile.load(key_file)
    rows = connection.execute("SELECT key_fingerprint FROM node WHERE key_fingerprint <> ''")
    known = {fingerprint for (fingerprint,) in rows}
    if not known or not known.isdisjoint(key.fingerprints):
        return ""
    connection.execute("UPDATE node SET key_fingerprint = %s", [key.fingerprint])
    return (
        f"{key_file} is not the node key that the cluster last used. Copy it to every host, then"
        " run `objstore keys rotate node` if it is an old one."
    )
