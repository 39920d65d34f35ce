"""The settings that a store has inherited from MinIO's volume, whichever command starts it."""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress
from importlib import import_module

from objstore_core.base.config import apply_flags, config, environment
from objstore_core.base.settings.sources import RawValue
from objstore_features.switching import folders
from objstore_site.home import remembered
from objstore_site.system.complaint import Complaint

_KEY, _SECRET = "MINIO_KMS_SECRET_KEY", "OBJSTORE_KMS_SECRET"


def apply(given: Collection[str]) -> bool:
    """Use them for what is neither `given` nor remembered. Returns whether anything changed."""
    if not (inherited := _inherited()):
        return False
    known, names = remembered.read(config().home), remembered.variables()
    chosen = {*given, *(names.get(key) for key in known.own | known.shared)}
    changed = {
        name: value
        for name, value in inherited.items()
        if name not in chosen and environment().get(name) != value.text
    }
    if changed:
        apply_flags(changed)
    return bool(changed)


def _inherited() -> dict[str, RawValue]:
    home = config().home
    if not ((state := folders.state_in(home)) or {_KEY, f"{_KEY}_FILE"} & environment().keys()):
        return {}
    # By name: other stores need nothing of what it loads.
    variables = import_module("objstore_features.minio_config.variables")
    found: dict[str, RawValue] = variables.settings(folders.variables_in(home) or {})
    found.pop("OBJSTORE_CODING_COMPRESSION", None)  # the database has it
    with suppress(Complaint):  # a start that needs the key asks for it
        if key := variables.with_kms_key(variables.gather(environment()))[_KEY]:
            kms = variables.settings({_KEY: key})
            kms["OBJSTORE_KMS_PROVIDER"] = RawValue("secret", _KEY)
            # A new host learns only from the database that the store came from MinIO.
            found |= kms if state else {_SECRET: kms[_SECRET]}
    return found
