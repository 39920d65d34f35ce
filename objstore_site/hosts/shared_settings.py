"""The settings that a cluster keeps in its database, and `objstore cluster settings`."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from operator import attrgetter
from pathlib import Path

from django.db import transaction

from objstore_core.base.config import Config
from objstore_core.base.errors import InvalidArgument
from objstore_core.base.settings.sources import normalize_key, unknown_setting
from objstore_core.base.tls import server_context
from objstore_core.django_helpers import statements
from objstore_core.tenants import audit
from objstore_site.home import membership, remembered
from objstore_site.processes.usable import refuse_unusable_settings
from objstore_site.system.findings import Finding
from storage_nodes.models import ClusterSetting

_MAX_VALUE_CHARACTERS = 4096


def synchronize(config: Config, *, actor: str) -> None:
    """At a host's start: publish the settings that it was given, and copy the cluster's.

    A host changes only what it published itself. What came from its environment or configuration
    file is withdrawn when it is no longer there; a flag stays until it is unset.
    """
    if membership.read(config.home) is None:
        return
    known, host = remembered.read(config.home), membership.node_name(config.home)
    with transaction.atomic():
        _lock()
        rows = {row.key: row for row in ClusterSetting.objects.all()}
        for key, text in known.given.items():
            row, is_flag = rows.get(key), key in known.flagged
            if row is None or (row.host == host and (row.value, row.is_flag) != (text, is_flag)):
                _store(key, text, actor, host=host, is_flag=is_flag)
        for key, row in rows.items():
            if row.host == host and not row.is_flag and key not in known.given:
                _delete(key, actor)
    remembered.write(config.home, replace(known, shared=_stored()))


def listing(config: Config) -> list[dict[str, str]]:
    shared = [
        {
            "setting": row.key,
            "value": row.value,
            "scope": "cluster",
            "set_by": row.host or "command",
        }
        for row in ClusterSetting.objects.order_by("key")
    ]
    return shared + own_listing(config)


def own_listing(config: Config) -> list[dict[str, str]]:
    """This host's settings, which need no database."""
    return [
        {"setting": key, "value": text, "scope": "host", "set_by": "command"}
        for key, text in sorted(remembered.read(config.home).own.items())
    ]


def change(config: Config, assignments: Sequence[str], unset: Sequence[str], *, actor: str) -> None:
    """Set `KEY=VALUE`s and unset keys, for the cluster or for this host: all of them, or none."""
    changes: dict[str, str | None] = {_key(key): None for key in unset}
    for assignment in assignments:
        key, equals, text = assignment.partition("=")
        if not equals:
            raise InvalidArgument(f"{assignment[:80]}: expected KEY=VALUE.")
        if len(text) > _MAX_VALUE_CHARACTERS or not text.isprintable():
            raise InvalidArgument(
                f"A value has at most {_MAX_VALUE_CHARACTERS} printable characters."
            )
        changes[_key(key)] = text.strip()
    known = remembered.read(config.home)
    shared = shared_keys(assignments, unset)
    # A host's own settings may be what keeps it, and with it the database, from starting.
    wanted = _validated(config, known.own | changes)
    if any(key.startswith("tls.") and text for key, text in changes.items()):
        server_context(_loaded(config, wanted).tls)
    if shared:
        with transaction.atomic():
            _lock()
            for key in shared:
                if key in wanted:
                    _store(key, wanted[key], actor)
                else:
                    _delete(key, actor)
    own = {key: text for key, text in wanted.items() if remembered.is_own(key)}
    remembered.write(config.home, replace(known, own=own))


def shared_keys(assignments: Sequence[str], unset: Sequence[str]) -> list[str]:
    """Those of a change's keys that are kept in the database."""
    keys = [_key(text.partition("=")[0]) for text in (*unset, *assignments)]
    return [key for key in dict.fromkeys(keys) if remembered.is_shared(key)]


def check(config: Config) -> Iterator[Finding]:
    """For the doctor: the settings in which this host differs from the cluster."""
    if membership.read(config.home) is None:
        return
    known, stored = remembered.read(config.home), _stored()
    for key in sorted(known.given.keys() & stored.keys()):
        if _parsed(config, key, known.given[key]) != _parsed(config, key, stored[key]):
            yield Finding(
                f"This host was started with {key}={known.given[key]}, but the cluster has"
                f" {stored[key]}.",
                "Start it without that setting, or change the cluster's with `objstore cluster"
                " settings`.",
                "warning",
            )
    keys = (stored.keys() | known.shared.keys()) - known.given.keys()
    if outdated := sorted(key for key in keys if stored.get(key) != known.shared.get(key)):
        problem = f"The cluster's {', '.join(outdated)} changed after this host started."
        yield Finding(problem, "Restart `objstore run` on it.", "warning")


def _key(text: str) -> str:
    names = remembered.variables()
    by_variable = {name: key for key, name in names.items()}
    key = by_variable.get(text.strip(), normalize_key(text))
    if key not in names:
        raise InvalidArgument(unknown_setting(key, names))
    if not (remembered.is_shared(key) or remembered.is_own(key)):
        raise InvalidArgument(f"{key} is not remembered. Give it at each start.")
    return key


def _loaded(config: Config, values: Mapping[str, str]) -> Config:
    names = remembered.variables()
    variables = {names[key]: text for key, text in values.items()}
    return Config.from_env({"OBJSTORE_HOME": str(config.home), **variables})


def _validated(config: Config, given: Mapping[str, str | None]) -> dict[str, str]:
    """The values with absolute paths. Raises `ConfigurationError` if a host could not start."""
    names = remembered.variables()
    values = {key: text for key, text in given.items() if key in names and text is not None}
    loaded = _loaded(config, values)
    refuse_unusable_settings(loaded)
    parsed = {key: attrgetter(key)(loaded) for key in values}
    return values | {key: str(path) for key, path in parsed.items() if isinstance(path, Path)}


def _parsed(config: Config, key: str, text: str) -> object:
    return attrgetter(key)(_loaded(config, {key: text}))


def _stored() -> dict[str, str]:
    return dict(ClusterSetting.objects.values_list("key", "value"))


def _lock() -> None:
    statements.rows("SELECT pg_advisory_xact_lock(hashtext('objstore settings'))")


def _store(key: str, text: str, actor: str, *, host: str = "", is_flag: bool = False) -> None:
    fields = {"value": text, "host": host, "is_flag": is_flag}
    ClusterSetting.objects.update_or_create(key=key, defaults=fields)
    audit.record(actor, "cluster.set_setting", key, value=text)


def _delete(key: str, actor: str) -> None:
    if ClusterSetting.objects.filter(key=key).delete()[0]:
        audit.record(actor, "cluster.unset_setting", key)
