"""Which files of a destination have expired.

A backup that has passed a restore test expires only when a newer one has passed too. Everything
else is deleted by age rather than for lack of a manifest, which may be on a drive that is away.
"""

from __future__ import annotations

from datetime import datetime, timedelta

from objstore_core.base.config import Backups
from objstore_features.backup import names
from objstore_features.backup.catalog import VERIFIED, Catalog, Entry
from objstore_features.backup.names import WalRange

# Backups that have never passed are better than none, but must not pile up.
MAX_UNPROVEN = 2


def expired(catalog: Catalog, settings: Backups, now: datetime, current_chain: str) -> list[str]:
    """The files to delete. Manifests come first, so an interruption leaves no partial backup."""
    kept = _kept(catalog.entries, settings, now)
    if not kept:
        return []
    oldest = kept[0].manifest
    dropped = {entry.id for entry in catalog.entries} - {entry.id for entry in kept}
    # Without a verified backup, an older one that cannot be seen now has no replacement.
    proven = [entry.manifest for entry in kept if entry.state == VERIFIED]
    horizon = oldest.id if proven else ""
    needed_from = {entry.manifest.chain: entry.manifest.start_lsn for entry in reversed(kept)}
    found = []
    for name in catalog.files:
        if match := names.OF_BACKUP.fullmatch(name):
            is_expired = match[1] in dropped or match[1] < horizon
        elif match := names.HISTORY.fullmatch(name):
            is_expired = match[1] not in (*needed_from, current_chain) and match[1] < horizon
        elif wal := WalRange.parse(name):
            is_old = bool(proven) and wal.at < oldest.started
            is_expired = is_old and wal.end <= needed_from.get(wal.chain, wal.end)
        else:
            is_expired = False
        if is_expired:
            found.append(name)
    return sorted(found, key=lambda name: (not names.INFO.fullmatch(name), name))


def _kept(entries: list[Entry], settings: Backups, now: datetime) -> list[Entry]:
    verified = [entry for entry in entries if entry.state == VERIFIED][-settings.keep_at_most :]
    window = now - timedelta(seconds=settings.keep_s)
    # The newest backup from before the window is the one that restores to its beginning.
    before = [entry for entry in verified if entry.manifest.finished <= window]
    first = before[-1] if before else next(iter(verified), None)
    since = entries[entries.index(first) :] if first else entries
    unproven = [entry.id for entry in since if not entry.has_ever_passed][:-MAX_UNPROVEN]
    return [entry for entry in since if entry.id not in unproven]
