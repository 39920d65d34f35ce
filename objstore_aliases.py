"""Import paths of earlier releases, as aliases of today's modules.

An old path gives the same module object as the new one, and `python -m` runs it. A user's own
package or module of the same name always wins.

`objstore_aliases.pth` installs the finder when Python starts, and importing `objstore_core` does so
where that file is not read. Every interpreter of the environment therefore loads this module, which
is why it stands outside the packages and imports only what Python has loaded by then.
"""

from __future__ import annotations

import os
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence
    from importlib.machinery import ModuleSpec
    from types import CodeType, ModuleType

_COMMANDS = "objstore_site.management.commands"
_REPLICATION = "objstore_features.replication"

# A module moves with its package unless it is listed. A listed module's package has its new name.
MOVED = {
    "activity": "objstore_features.activity",
    "core": "objstore_core.base",
    "dashboard": "objstore_api.dashboard",
    "jobs": "objstore_core.jobs",
    "journal": "storage_nodes.journal",
    "kms": "objstore_core.kms",
    "objstore_backup": "objstore_features.backup",
    "objstore_cdn": "objstore_features.cdn",
    "objstore_django": "objstore_core.django_helpers",
    "objstore_events": "objstore_features.events",
    "objstore_graphql": "objstore_api.graphql",
    "objstore_imports": "objstore_core.base",
    "objstore_inventory": "objstore_features.inventory",
    "objstore_namespace": "objstore_features.namespace",
    "objstore_select": "objects.select",
    "objstore_swift": "objstore_api.swift",
    "replication": _REPLICATION,
    "rest": "objstore_api.rest",
    "s3": "objstore_api.s3",
    "tenants": "objstore_core.tenants",
    "objstore_site.backups": "objstore_site.recovery",
    "objstore_site.functions": "objstore_site.preparation.functions",
    "objstore_site.ha": "objstore_site.failover",
    "objstore_site.failover.recovery": "objstore_site.recovery.lost_database",
    "buckets.management.commands.bucket": f"{_COMMANDS}.bucket",
    "objstore_features.namespace.management.commands.bucket": f"{_COMMANDS}.bucket",
    "storage_nodes.management.commands.cluster": f"{_COMMANDS}.cluster",
    "objstore_core.tenants.management.commands.key": f"{_COMMANDS}.key",
    f"{_REPLICATION}.importing": "objstore_features.importing",
    **{
        f"{_REPLICATION}.{module}": f"{_REPLICATION}.{group}.{module}"
        for group, modules in {
            "access": ("destination_access", "permissions", "principal", "source_access"),
            "configuration": ("bucket_links", "rules"),
            "formats": ("batch_format", "framing", "inventory", "manifest", "protection"),
            "peers": ("claims", "remote_client", "remotes", "unknown_elements"),
            "receiving": ("protocol", "receive", "staging"),
            "sending": (
                "admission",
                "compare",
                "large_objects",
                "ordering",
                "report_text",
                "sender",
            ),
            "transfers": ("backlog", "changes", "links", "pump", "resync"),
        }.items()
        for module in modules
    },
}
_MOVED_TO = tuple(f"{name}." for name in set(MOVED.values()))


class _AliasFinder:
    """Comes before Python's own finders, which would load a second copy under the old name."""

    @classmethod
    def find_spec(
        cls, name: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        package, _, child = name.rpartition(".")
        actual = getattr(sys.modules.get(package), "__name__", package)
        if actual != package and f"{actual}.".startswith(_MOVED_TO):
            new_name = f"{actual}.{child}"
            return _alias_spec(name, MOVED.get(new_name, new_name))
        if name in MOVED and not cls._is_taken(name, path):
            return _alias_spec(name, MOVED[name])
        return None

    @classmethod
    def _is_taken(cls, name: str, path: Sequence[str] | None) -> bool:
        """Whether other code has this name.

        A folder without source does not count: it holds data, or the `__pycache__` that `git pull`
        leaves of a package that has moved.
        """
        for finder in sys.meta_path:
            if finder is cls or not hasattr(finder, "find_spec"):
                continue
            if (spec := finder.find_spec(name, path)) is not None:
                folders = spec.submodule_search_locations or ()
                return spec.loader is not None or any(map(_holds_source, folders))
        return False


class _AliasLoader:
    def __init__(self, new: ModuleSpec) -> None:
        self._new = new

    def create_module(self, spec: ModuleSpec) -> None:
        # Before the placeholder is in sys.modules, where another thread could pick it up.
        __import__(self._new.name)

    def exec_module(self, module: ModuleType) -> None:
        # An import returns what it finds in sys.modules afterwards.
        sys.modules[module.__name__] = sys.modules[self._new.name]

    def get_code(self, name: str) -> CodeType:
        """For `python -m`."""
        code: CodeType = self._new.loader.get_code(self._new.name)  # type: ignore[union-attr]
        return code


def _alias_spec(name: str, new_name: str) -> ModuleSpec | None:
    from importlib import import_module, machinery, util  # noqa: PLC0415

    if util.find_spec("objstore_core") is None:
        return None
    if not new_name.startswith("objstore_"):
        import_module("objstore_core.base.isolation").pin_packages()
    if (new := util.find_spec(new_name)) is None:
        return None
    spec = machinery.ModuleSpec(name, _AliasLoader(new), origin=new.origin)  # type: ignore[arg-type]
    spec.submodule_search_locations = new.submodule_search_locations
    return spec


def _holds_source(folder: str) -> bool:
    return any(name.endswith(".py") for _, _, names in os.walk(folder) for name in names)


def install() -> None:
    """Make the old paths importable in this process."""
    if _AliasFinder not in sys.meta_path:
        sys.meta_path.insert(0, _AliasFinder)
