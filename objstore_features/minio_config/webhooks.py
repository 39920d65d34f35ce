"""The webhook targets that MinIO's MINIO_NOTIFY_WEBHOOK_* variables describe."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field

from objstore_core.base.complaint import Complaint

# The rest of the name is that of the target, which is `_` without one.
VARIABLE = re.compile(r"MINIO_NOTIFY_WEBHOOK_(ENABLE|ENDPOINT|AUTH_TOKEN)(?:_(.+))?")
_ON = ("on", "true", "yes", "1", "t", "enabled")


@dataclass(frozen=True)
class Webhook:
    url: str = field(repr=False)
    token: str = field(repr=False)


def enabled(variables: Mapping[str, str]) -> dict[str, Webhook]:
    """By name. As in MinIO, a target counts only if its ENABLE variable is on."""
    given: dict[str, dict[str, str]] = {}
    for variable, value in variables.items():
        if match := VARIABLE.fullmatch(variable):
            given.setdefault(match[2] or "_", {})[match[1]] = value.strip()
    found = {}
    for name, values in given.items():
        if values.get("ENABLE", "").lower() in _ON:
            if not values.get("ENDPOINT", "").startswith(("http://", "https://")):
                suffix = "" if name == "_" else f"_{name}"
                raise Complaint(f"MINIO_NOTIFY_WEBHOOK_ENDPOINT{suffix} must be an HTTP(S) URL.")
            found[name] = Webhook(values["ENDPOINT"], values.get("AUTH_TOKEN", ""))
    return found


def is_used(variable: str, variables: Mapping[str, str]) -> bool:
    """Whether the variable belongs to a target that is on. None turns a registered target off."""
    match = VARIABLE.fullmatch(variable)
    return bool(match and (match[2] or "_") in enabled(variables))
