"""The setting `cluster.apply`: applying a file before the store serves."""

from __future__ import annotations

import logging
import shlex
from contextlib import suppress
from importlib import import_module
from pathlib import Path

from django.db import transaction

from objstore_core.base.errors import StoreError
from objstore_core.base.io import strict_paths
from objstore_features.namespace import membership
from objstore_site.declarations import history, references
from objstore_site.declarations.report import describe_kept
from objstore_site.declarations.source import InvalidFile, Source

log = logging.getLogger(__name__)

# In the home: the digest of the version that this host last applied.
_DIGEST_FILE = "applied.digest"


def apply_at_start(path: Path, home: Path) -> list[str]:
    """Returns warnings. `InvalidFile` stops the start, unless this version has worked before."""
    source = references.load(path)
    versions, own = history.History(source), home / _DIGEST_FILE
    here = membership.load()
    try:
        with transaction.atomic():
            history.lock()
            if _is_outdated(versions, own):
                return [
                    f"{path} was not applied, because the store has had a newer version of it."
                    " Update the file, or go back to it with `objstore apply FILE`."
                ]
            # A bucket may have arrived from another cell without an entry in this audit log.
            is_done = versions.is_in_effect() and here is None
            warnings = [] if is_done else _apply(source, versions)
    except StoreError as error:
        return [
            f"{path} was not applied: {error.message}"
            f" Run `objstore apply {shlex.quote(str(path))}` later."
        ]
    except InvalidFile as error:
        # Another cell must start to receive the directory's identities, which the file may need.
        if not versions.was_applied() and (here is None or here.is_directory):
            raise
        return [f"{path} does not fit the store, and was not applied:", *str(error).splitlines()]
    with suppress(OSError):  # a full disk must not stop the start
        own.write_text(versions.digest)
    return warnings


def _is_outdated(versions: history.History, own: Path) -> bool:
    """A host that had the latest version and now has an earlier one was rolled back on purpose."""
    previous = own.read_text() if strict_paths.exists(own) else ""
    return versions.was_applied() and versions.latest_digest() not in (versions.digest, previous)


def _apply(source: Source, versions: history.History) -> list[str]:
    is_edit = versions.latest_digest() not in (None, versions.digest)
    is_repeat = versions.latest_digest() == versions.digest
    # By name: most starts need none of the REST resources that it imports.
    report = import_module("objstore_site.declarations.applying").apply(source, versions)
    if not (report.skipped or versions.is_in_effect()):
        versions.record(complete=True)  # spares the next start the comparison
    warnings = list(report.skipped)
    for kept in () if is_repeat else report.kept:
        log.info("Kept %s", describe_kept(kept))
        if is_edit and kept["fields"]:
            warnings.append(f"{source.path} keeps {describe_kept(kept)}.")
    if is_repeat and report.changes:
        # This may undo what an operator did, such as adding a Deny or deleting a role.
        names = ", ".join(change["resource"] for change in report.changes)
        warnings.append(f"These differed from {source.path} and now follow it: {names}.")
    return warnings
