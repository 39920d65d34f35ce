"""Pins our top-level packages to the directory that they were installed in.

Some have common names, such as `objects` and `workers`, which a user's project may have too. The
packages that have entry points call `pin_packages` when they are imported. Every other name, such
as that of a user's storage backend, is still looked up on `sys.path`.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path
from types import ModuleType

from objstore_core.base.io import strict_paths

ROOT = Path(__file__).absolute().parents[2]
# Listed, because ROOT may be a site-packages directory that holds other distributions too.
PACKAGES = frozenset(
    {
        "objstore_site", "objstore_api", "workers", "objstore_features",
        "objects", "buckets", "storage_nodes", "objstore_core", "objstore_compat",
    }
)  # fmt: skip
_RUN_PINNED = (
    f"import runpy, sys, {__name__} as isolation; isolation.pin_packages();"
    " runpy.run_module(sys.argv.pop(1), run_name='__main__', alter_sys=True)"
)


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
    """The command that runs one of our modules in a child process.

    The child imports nothing from its working directory, unless that is where our packages are.
    """
    is_in_root = Path().samefile(ROOT)
    if not is_in_root and strict_paths.exists(
        ROOT / "manage.py"
    ):  # a checkout, which may not be installed
        found = f"import sys; sys.path.insert(0, {str(ROOT)!r}); {_RUN_PINNED}"
        return [sys.executable, "-P", "-c", found, module]
    # With -m, a user's `objects` on PYTHONPATH would be imported before anything could pin ours.
    run = ["-m"] if module.startswith("objstore_") else ["-c", _RUN_PINNED]
    return [sys.executable, *([] if is_in_root else ["-P"]), *run, module]
