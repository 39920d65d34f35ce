"""Keeps the variables of an application, such as DATABASE_URL, away from the store."""

from __future__ import annotations

import importlib
import os
import sys
from contextlib import suppress

from objstore_core.base.config import Config, change_environment, environment, preview
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.settings.flags import read_flags
from objstore_core.base.settings.sources import PREFIXED
from objstore_core.base.settings.unprefixed import PASS_PREFIX, is_for_application
from objstore_site.home import record
from objstore_site.home.directory import Home

# In a process that inherits this, DATABASE_URL and the others are the store's own.
_FILTERED = "STORE_ENVIRONMENT_IS_FILTERED"


def should_filter(config: Config) -> bool:
    """True for a new store. One that `run` or an earlier release made may rely on the variables."""
    if record.is_marked(config.home):
        return True
    if not os.path.exists(Home(config.home).database / "PG_VERSION"):
        return not any(map(os.path.exists, (config.nodes.key_file, Home(config.home).credentials)))
    url = environment().get("DATABASE_URL", "").strip()
    if not url or url != config.database.url:
        return False
    # By name: only this rare case needs the driver.
    probe = importlib.import_module("objstore_site.command_line.database_probe")
    return not probe.holds_store(config)


def remove_foreign() -> None:
    """Remove the variables of applications, and name those that an operator may have meant."""
    inherited = environment()
    if _FILTERED in inherited:
        return
    change_environment(dict.fromkeys(filter(is_for_application, inherited)) | {_FILTERED: "1"})
    for ours, plain in PREFIXED.items():
        if inherited.get(plain) and not inherited.get(ours):
            sys.stderr.write(f"objstore: {plain} is ignored; this store takes {ours}.\n")


def pass_on_prefixed() -> None:
    """Set NAME for each OBJSTORE_ENV_NAME."""
    for name, value in environment().items():
        if name.startswith(PASS_PREFIX) and name != PASS_PREFIX:
            change_environment({name.removeprefix(PASS_PREFIX): value})


def prepare_command(argv: list[str]) -> None:
    """Give any other command the environment that the store of its home has."""
    if any(map(is_for_application, environment())):
        with suppress(ConfigurationError):  # the command reports it
            if record.is_marked(preview(read_flags(argv)[0]).home):
                remove_foreign()
    pass_on_prefixed()
