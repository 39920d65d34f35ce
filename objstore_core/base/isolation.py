"""Pins our top-level packages to the directory that they were installed in.

The packages that have entry points call `pin_packages` when they are imported. Every other name,
such as that of a user's storage backend, is still looked up on `sys.path`.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path
from types import ModuleType

ROOT = Path(__file__).absolute().parents[1]
# Listed, because ROOT may be a site-packages directory that holds other distributions too.
PACKAGES = frozenset(
    {
        "activity", "buckets", "core", "dashboard", "jobs", "journal", "kms", "objects",
        "objstore_backup", "objstore_cdn", "objstore_django", "objstore_events", "objstore_imports",
        "objstore_graphql", "objstore_inventory", "objstore_namespace",
        "objstore_select", "objstore_site",
        "objstore_swift", "replication", "rest", "s3", "storage_nodes", "tenants", "workers",
    }
)  # fmt: skip


class _PinnedFinder:
    @staticmethod
    def find_spec(
        name: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        return PathFinder.find_spec(name, [str(ROOT)]) if name in PACKAGES else None


def pin_packages() -> None:
    """From now on, import `PACKAGES` from `ROOT`, whatever comes first on `sys.path`."""
    if _PinnedFinder not in sys.meta_path:
        sys.meta_path.insert(0, _PinnedFinder)


def python_command(module: str) -> list[str]:
    """The command that runs a module of `objstore_site` in a child process.

    The child imports nothing from its working directory, unless that is where our packages are.
    """
    is_in_root = Path().samefile(ROOT)
    return [sys.executable, *([] if is_in_root else ["-P"]), "-m", module]
