"""Chooses between one drive and twelve for a store in a single directory."""

from __future__ import annotations

import os
from pathlib import Path

from objstore_core.base.config import Config
from objstore_site.home.drives import all_drives
from storage_nodes.node import one_drive

_LAYOUT_SETTINGS = ("OBJSTORE_CLUSTER_NODES", "OBJSTORE_CLUSTER_DRIVES")
_SIGNS_OF_USE = ("keys/node.key", "keys/host.json", "location.json", "credentials.json")


def choose(config: Config, *, wants_erasure_coding: bool) -> None:
    """Give a new store one drive, unless its flags or settings ask for more."""
    if wants_erasure_coding:
        one_drive.unmark(config.home)
    elif _is_new(config.home) and not _asks_for_drives(config):
        one_drive.mark(config.home)


def _is_new(home: Path) -> bool:
    return not all_drives(home) and not any(os.path.exists(home / one) for one in _SIGNS_OF_USE)


def _asks_for_drives(config: Config) -> bool:
    has_policy = "OBJSTORE_CODING_DEFAULT_POLICY" in config.explicit
    is_redundant = has_policy and config.coding.default_policy != "rep-1"
    return is_redundant or any(name in config.explicit for name in _LAYOUT_SETTINGS)
