"""`Config`, which holds all sections, and how settings in text become one.

An unknown `OBJSTORE_*` variable or a value that cannot be used refuses the start, with all problems
in one message.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import Field, dataclass, field, fields, is_dataclass, replace
from pathlib import Path
from typing import Any, get_type_hints

from objstore_core.base.errors import ConfigurationError
from objstore_core.base.host_limits import cores
from objstore_core.base.settings import values as text
from objstore_core.base.settings.scaling import scaled_defaults
from objstore_core.base.settings.sections import (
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
    Notify,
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
from objstore_core.base.settings.sources import RawValue, Setting, merge_sources


@dataclass(frozen=True, kw_only=True)
class Config:
    """Everything a process is told at start."""

    home: Path = setting("var", "Data directory of the store on this machine.")  # noqa: RUF009
    memory: Memory = field(default_factory=Memory)
    database: Database
    redis: Redis
    s3: S3
    swift: Swift
    sftp: Sftp = field(default_factory=Sftp)
    namespace: Namespace
    console: Console
    graphql: Graphql
    oidc: Oidc
    tls: Tls
    outbound: Outbound = field(default_factory=Outbound)
    notify: Notify = field(default_factory=Notify)
    proxy: Proxy
    metrics: Metrics
    nodes: Nodes
    coding: Coding
    packing: Packing
    caches: Caches
    jobs: Jobs
    backup: Backups
    events: Events
    lifecycle: Lifecycle
    tiering: Tiering
    crypto: Crypto
    encryption: Encryption
    kms: Kms
    websites: Websites
    cdn: Cdns
    bucket_logs: BucketLogs
    select: Select
    limits: Limits
    logs: Logs
    cluster: Cluster
    proof: Proof
    # The variable names of the settings that the user gave, in any way.
    explicit: frozenset[str] = field(default=frozenset(), compare=False)

    @property
    def cell_port(self) -> int:
        return self.namespace.port or self.s3.port + 7

    @property
    def lease_port(self) -> int:
        return self.namespace.lease_port or self.cell_port + 1

    @classmethod
    def from_env(cls, env: Mapping[str, str]) -> Config:
        """The configuration these variables describe; `ConfigurationError` lists all problems."""
        problems: list[str] = []
        return parse_config(merge_sources(settings(), env, {}, problems), problems)


SECTIONS: dict[str, type[Any]] = {
    name: hint
    for name, hint in get_type_hints(Config).items()
    if isinstance(hint, type) and is_dataclass(hint)
}
# In these, as in an absolute path, `$home` stands for nothing else.
_CREDENTIALS = (
    "OBJSTORE_ROOT_ACCESS_KEY",
    "OBJSTORE_ROOT_SECRET_KEY",
    "OBJSTORE_ADMIN_USER",
    "OBJSTORE_ADMIN_PASSWORD",
    "OBJSTORE_CLUSTER_SECRET",
    "OBJSTORE_KMS_SECRET",
    "OBJSTORE_NOTIFY_URLS",
    "OBJSTORE_NOTIFY_HEARTBEAT_URL",
)
_HINTS = {name: get_type_hints(section) for name, section in SECTIONS.items()}


def settings() -> list[Setting]:
    """Every setting there is, in the order of declaration."""
    first = _home_field()
    home = Setting("", "home", "OBJSTORE_HOME", *_default_and_doc(first), Path)
    return [home] + [
        Setting(
            section,
            one.name,
            variable(section, one),
            *_default_and_doc(one),
            _HINTS[section][one.name],
        )
        for section, kind in SECTIONS.items()
        for one in fields(kind)
    ]


def variable(section: str, one: Field[Any]) -> str:
    """The environment variable of a field."""
    return one.metadata["env"] or f"OBJSTORE_{section}_{one.name}".upper()


def parse_config(given: Mapping[str, RawValue], problems: list[str]) -> Config:
    """`ConfigurationError` lists the earlier `problems` and those of these values."""
    home = _read_home(given.get("OBJSTORE_HOME"))
    sections = {
        name: section(**_read_section(name, given, home, problems))
        for name, section in SECTIONS.items()
    }
    if problems:
        raise ConfigurationError("; ".join(problems))
    _scale_defaults(sections, given)
    return Config(home=home, explicit=frozenset(given), **sections)


def _scale_defaults(sections: dict[str, Any], given: Mapping[str, RawValue]) -> None:
    chosen = {name for name, value in given.items() if value.text.strip().lower() != "auto"}
    workers = sections["s3"].workers if "OBJSTORE_S3_WORKERS" in chosen else None
    if chosen & {"OBJSTORE_CODING_INLINE_FROM", "OBJSTORE_CODING_CELL_SIZE"}:
        chosen.add("OBJSTORE_CODING_SEGMENT_SIZE")  # they may not fit a smaller segment
    for key, value in scaled_defaults(sections["memory"].limit, cores(), workers).items():
        section, name = key.split(".")
        if f"OBJSTORE_{section}_{name}".upper() not in chosen:
            sections[section] = replace(sections[section], **{name: value})


def _read_home(given: RawValue | None) -> Path:
    raw = given.text if given else _home_field().metadata["default"]
    # A store that already lives under a name with stray whitespace must not be left behind.
    return text.path(raw if os.path.isdir(text.path(raw) / "keys") else raw.strip())


def _read_section(
    name: str, given: Mapping[str, RawValue], home: Path, problems: list[str]
) -> dict[str, object]:
    values: dict[str, object] = {}
    for one in fields(SECTIONS[name]):
        key = variable(name, one)
        source = given.get(key, RawValue(one.metadata["default"], key))
        raw = source.text.strip()
        parse = one.metadata["kind"] or text.BY_TYPE[_HINTS[name][one.name]]
        try:
            plain = text.without_time_units(raw) if one.name.endswith("_s") else raw
            is_literal = key in _CREDENTIALS or plain.startswith("/")
            values[one.name] = parse(plain if is_literal else plain.replace("$home", str(home)))
        except ValueError as why:
            problems.append(f"{source.origin}={raw[:80]!r}: {why}")
            values[one.name] = None
    return values


def _home_field() -> Field[Any]:
    return next(one for one in fields(Config) if one.name == "home")


def _default_and_doc(one: Field[Any]) -> tuple[str, str]:
    return one.metadata["default"], one.metadata["doc"]
