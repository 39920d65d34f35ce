"""`keys/settings.json`: the flags that a host of a cluster remembers, and the cluster's settings.

Both apply only to settings that are not given in another way. The cluster's settings are a copy of
the database's, as of this host's last start.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field, replace
from fnmatch import fnmatch
from pathlib import Path

from objstore_core.base.config import apply_flags, config, environment, settings
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io.files import replace_durably
from objstore_core.base.settings.sources import RawValue

_VERSION = 1
# Settings that must agree between hosts.
_SHARED = (
    "s3.region", "s3.url", "s3.domains", "s3.signature_v2", "s3.max_skew_s",
    "console.url", "console.require_second_factor", "console.login_failures", "console.lockout_s",
    "oidc.issuers", "oidc.extra_origins", "oidc.login_issuer", "oidc.login_client_id",
    "oidc.login_claim", "proxy.trusted", "encryption.always", "namespace.max_isolation_s",
    "kms.provider", "kms.vault_url", "kms.vault_mount", "kms.vault_namespace", "kms.pkcs11_token",
    "nodes.gone_after_s", "jobs.*keep_days", "jobs.grace_s", "jobs.compact_*", "jobs.trash_*",
    "jobs.scrub_*", "jobs.move_rate", "jobs.upload_ttl_s", "events.*", "lifecycle.*", "websites.*",
    "limits.put_bytes", "limits.part_min_bytes", "limits.header_bytes", "limits.buckets",
    "backup.enabled", "backup.destination", "backup.options_file", "backup.interval_s",
    "backup.keep_*", "database.serve_outdated", "crypto.accept_old_signatures",
)  # fmt: skip
# Kept elsewhere, secret, or meant for one start.
_NEVER_KEPT = (
    "home", "database.url", "database.hosts_file", "redis.url", "nodes.tls",
    "coding.default_policy", "cluster.access_key", "cluster.secret_key", "cluster.admin_password",
    "coding.compression", "logs.level", "console.debug", "proof.*", "cluster.id", "cluster.secret",
    "cluster.listed_*", "notify.urls", "notify.heartbeat_url", "kms.secret",
)  # fmt: skip


@dataclass(frozen=True, kw_only=True)
class Remembered:
    """Each mapping is from a setting's key to its text."""

    version: int = _VERSION
    own: dict[str, str] = field(default_factory=dict)
    shared: dict[str, str] = field(default_factory=dict)
    # The shared settings that the last `objstore run` was given, and which of them were flags.
    given: dict[str, str] = field(default_factory=dict)
    flagged: list[str] = field(default_factory=list)


def is_shared(key: str) -> bool:
    return any(fnmatch(key, pattern) for pattern in _SHARED)


def is_own(key: str) -> bool:
    return not is_shared(key) and not any(fnmatch(key, pattern) for pattern in _NEVER_KEPT)


def variables() -> dict[str, str]:
    """The environment variable of each setting, by its key."""
    return {setting.key: setting.env for setting in settings()}


def read(home: Path) -> Remembered:
    file = _file(home)
    try:
        found = Remembered(**json.loads(file.read_bytes()))
        if found.version != _VERSION:
            raise ValueError(f"version {found.version} is not supported")
    except FileNotFoundError, NotADirectoryError:
        return Remembered()
    except (OSError, ValueError, TypeError) as error:
        raise ConfigurationError(
            f"{file} cannot be read ({error}). Delete it, and give this host's flags again."
        ) from None
    return found


def write(home: Path, remembered: Remembered) -> None:
    if remembered != read(home):
        replace_durably(_file(home), json.dumps(asdict(remembered), indent=2) + "\n")


def as_given(flags: Mapping[str, RawValue]) -> Remembered:
    """What to keep once this start has proved usable. Call it before anything else is applied."""
    known, values = read(config().home), environment()
    given = {key: values[name] for key, name in variables().items() if name in config().explicit}
    flagged = [key for key, name in variables().items() if name in flags and key in given]
    return replace(
        known,
        own=known.own | {key: given[key] for key in flagged if is_own(key)},
        given={key: text for key, text in given.items() if is_shared(key)},
        flagged=[key for key in flagged if is_shared(key)],
    )


def apply() -> None:
    """Use what is remembered for the settings that were not given."""
    known, names = read(config().home), variables()
    unset = {
        names[key]: RawValue(text, f"keys/settings.json: {key}")
        for key, text in (known.own | known.shared).items()
        if key in names and names[key] not in config().explicit
    }
    if unset:
        apply_flags(unset)


def follow_cluster(before: Remembered) -> bool:
    """Take on what `prepare_store` has copied from the database; True if anything changed."""
    now, names = read(config().home), variables()
    defaults = {setting.key: setting.default for setting in settings()}
    changed = {
        names[key]: RawValue(now.shared.get(key, defaults[key]), f"the cluster's {key}")
        for key in names.keys() - now.given.keys()
        if now.shared.get(key) != before.shared.get(key)
    }
    if changed:
        apply_flags(changed)
    return bool(changed)


def _file(home: Path) -> Path:
    return home / "keys" / "settings.json"
