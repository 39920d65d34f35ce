"""The configuration of this process, read once from flags, the environment and a file.

Settings are declared in `settings/sections.py`; their types are imported from here.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from operator import attrgetter
from pathlib import Path

from objstore_core.base.settings.schema import SECTIONS, Config, parse_config, settings, variable
from objstore_core.base.settings.sections import (
    NEVER,
    S3,
    Backups,
    BucketLogs,
    Caches,
    Cdns,
    Cluster,
    Coding,
    Console,
    Crypto,
    Database,
    Encryption,
    Events,
    Graphql,
    Jobs,
    Kms,
    Lifecycle,
    Limits,
    Logs,
    Memory,
    Metrics,
    Namespace,
    Nodes,
    Oidc,
    Outbound,
    Packing,
    Proof,
    Proxy,
    Redis,
    Select,
    Sftp,
    Swift,
    Tiering,
    Tls,
    Websites,
    setting,
)
from objstore_core.base.settings.sources import CONFIG_VARIABLE, PREFIXED, RawValue, merge_sources
from objstore_core.base.settings.values import path_text

__all__ = [
    "NEVER",
    "S3",
    "SECTIONS",
    "Backups",
    "BucketLogs",
    "Caches",
    "Cdns",
    "Cluster",
    "Coding",
    "Config",
    "Console",
    "Crypto",
    "Database",
    "Encryption",
    "Events",
    "Graphql",
    "Jobs",
    "Kms",
    "Lifecycle",
    "Limits",
    "Logs",
    "Memory",
    "Metrics",
    "Namespace",
    "Nodes",
    "Oidc",
    "Outbound",
    "Packing",
    "Proof",
    "Proxy",
    "Redis",
    "Select",
    "Sftp",
    "Swift",
    "Tiering",
    "Tls",
    "Websites",
    "apply_flags",
    "change_environment",
    "config",
    "default_environment",
    "environment",
    "install",
    "make_path_absolute",
    "override",
    "preview",
    "setting",
    "settings",
    "variable",
]  # fmt: skip


_INHERITED = dict(os.environ)
_current: Config | None = None


def config() -> Config:
    """The configuration of this process, read from the environment on first use."""
    global _current
    if _current is None:
        _current = Config.from_env(os.environ)
    return _current


def install(new: Config) -> None:
    """Make this the configuration of the process (entry points, before anything else reads it)."""
    global _current
    _current = new


def apply_flags(flags: Mapping[str, RawValue]) -> None:
    """Read the configuration with these flags, and export the result for child processes.

    Children get values, not the file's name: one that restarts must agree with the others even if
    the file was edited since. They run in another directory, so paths are made absolute.
    """
    problems: list[str] = []
    values = merge_sources(settings(), os.environ, flags, problems)
    loaded = parse_config(values, problems)
    install(loaded)
    change_environment(dict.fromkeys((CONFIG_VARIABLE, *PREFIXED)))
    for one in settings():
        if one.env in values:
            value = attrgetter(one.key)(loaded)
            os.environ[one.env] = (
                path_text(value) if isinstance(value, Path) else values[one.env].text
            )


def preview(flags: Mapping[str, RawValue]) -> Config:
    """The configuration that `apply_flags` would install."""
    problems: list[str] = []
    return parse_config(merge_sources(settings(), os.environ, flags, problems), problems)


def preview_home(flags: Mapping[str, RawValue]) -> Path:
    """The home of `preview`, whatever is wrong with the other settings."""
    values = merge_sources(settings(), os.environ, flags, [])
    return parse_config({k: v for k, v in values.items() if k == "OBJSTORE_HOME"}, []).home


def change_environment(changes: Mapping[str, str | None]) -> None:
    """Set variables for libraries and child processes; None removes one."""
    for name, value in changes.items():
        if value is None:
            os.environ.pop(name, None)
        else:
            os.environ[name] = value


def make_path_absolute(name: str) -> None:
    """Keep the path in another program's variable valid for child processes."""
    if path := os.environ.get(name):
        os.environ[name] = os.path.abspath(path)


def default_environment(name: str, value: str) -> None:
    """Set a variable of another library where nobody set it."""
    os.environ.setdefault(name, value)


def environment(changes: Mapping[str, str] | None = None) -> dict[str, str]:
    """The environment for a child process, with changes."""
    return {**os.environ, **(changes or {})}


def inherited_environment() -> dict[str, str]:
    """The environment for a user's own program: with nothing removed, and no settings added."""
    return dict(_INHERITED)


@contextmanager
def override(new: Config | None = None, /, **sections: Mapping[str, object]) -> Iterator[Config]:
    """Run a block under another configuration: `override(s3={"port": 0})` (tests)."""
    global _current
    before = _current
    base = new or config()
    changed = {name: replace(getattr(base, name), **fs) for name, fs in sections.items()}
    _current = replace(base, **changed)
    try:
        yield _current
    finally:
        _current = before
