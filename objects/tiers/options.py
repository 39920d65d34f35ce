"""Showing and editing a storage backend's options without revealing its credentials.

SFTP's nested options are named with a dot, such as `params.password`.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from objects.tiers.backends.opening import BACKENDS
from objstore_core.base.errors import InvalidArgument

MAX_OPTIONS_BYTES = 64 << 10
_NESTED = "params"
_CREDENTIALS = frozenset(
    {"secret_key", "security_token", "account_key", "sas_token", "params.password",
     "params.passphrase"}
)  # fmt: skip
# Changing one of these cannot make the backend talk to another server.
_SAME_SERVER = frozenset(
    {"location", "bucket_name", "azure_container", "root_path", "access_key", "region_name",
     "project_id", "params.key_filename", "addressing_style", "signature_version", "default_acl"}
)  # fmt: skip
_PUBLIC = _SAME_SERVER | {
    "endpoint_url", "verify", "account_name", "host", "host_key", "known_host_file",
    "params.port", "params.username",
}  # fmt: skip


def short_name(backend: str) -> str:
    """The short name of a bundled backend; any other dotted path is returned as it is."""
    return next((name for name, path in BACKENDS.items() if path == backend), backend)


def describe(backend: str, options: Mapping[str, Any]) -> dict[str, Any]:
    """The options that are known to hold no secret, and the names of the others."""
    hidden = _hidden(backend, options)
    shown = {name: value for name, value in _flatten(options).items() if name not in hidden}
    return {"public_options": shown, "hidden_options": sorted(hidden)}


def merge(backend: str, stored: Mapping[str, Any], changes: Mapping[str, Any]) -> dict[str, Any]:
    """Apply `changes`, in which None removes an option.

    Raises `InvalidArgument` if a stored secret could then reach another server.
    """
    before, changes = _flatten(stored), _flatten(changes)
    harmless = _SAME_SERVER | _CREDENTIALS if short_name(backend) in BACKENDS else frozenset()
    redirecting = sorted(n for n in changes.keys() - harmless if changes[n] != before.get(n))
    if redirecting and (kept := sorted(_hidden(backend, stored).keys() - changes.keys())):
        raise InvalidArgument(
            f"Stored secrets are not sent to another server. To change {redirecting[0]}, enter"
            f" {', '.join(kept)} again.",
            field=kept[0],
        )
    merged: dict[str, Any] = {}
    for name, value in (before | changes).items():
        if value is None and name in changes:
            continue
        if name == _NESTED:
            raise InvalidArgument(f"The option {_NESTED} must be an object.")
        if name.startswith(f"{_NESTED}."):
            merged.setdefault(_NESTED, {})[name.partition(".")[2]] = value
        else:
            merged[name] = value
    if len(json.dumps(merged)) > MAX_OPTIONS_BYTES:
        raise InvalidArgument("The options may take at most 64 KiB.")
    return merged


def redact(text: str, backend: str, options: Mapping[str, Any]) -> str:
    """A backend's error message without the secrets that it may quote."""
    for value in _hidden(backend, options).values():
        if isinstance(value, str) and len(value) >= 4:
            text = text.replace(value, "(secret)")
    return text


def _hidden(backend: str, options: Mapping[str, Any]) -> dict[str, Any]:
    def is_public(name: str, value: Any) -> bool:
        if short_name(backend) not in BACKENDS or name in _CREDENTIALS:
            return False
        if name == "endpoint_url" and "@" in str(value):
            return False
        return name in _PUBLIC or value is None or isinstance(value, int | float)

    return {name: value for name, value in _flatten(options).items() if not is_public(name, value)}


def _flatten(options: Mapping[str, Any]) -> dict[str, Any]:
    flat = dict(options)
    if isinstance(flat.get(_NESTED), Mapping):
        flat |= {f"{_NESTED}.{name}": value for name, value in flat.pop(_NESTED).items()}
    return flat
