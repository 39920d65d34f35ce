"""Which files of a destination have expired.

A backup that has passed a restore test expires only when a newer one has passed too. Everything
else is deleted by age rather than for lack of a manifest, which may be on a drive that is away.
"""

from __future__ import annotations

from datetime import datetime, timedelta

from objstore_core.base.clock_jumps import latest_plausible
from objstore_core.base.config import Backups
from objstore_features.backup import names
from objstore_features.backup.catalog import VERIFIED, Catalog, Entry, Manifest
from objstore_features.backup.names import WalRange

# Backups that have never passed are better than none, but must not pile up.
MAX_UNPROVEN = 2


def expired(catalog: Catalog, settings: Backups, now: datetime, current_chain: str) -> list[str]:
    """The files to delete. Manifests come first, so an interruption leaves no partial backup."""
    limit = latest_plausible(now)
    kept = _kept([one for one in catalog.entries if one.manifest.started <= limit], settings, now)
    if not kept:
        return []
    oldest = kept[0].manifest
    # Without a verified backup, an older one that cannot be seen now has no replacement.
    proven = [entry.manifest for entry in kept if entry.state == VERIFIED]
    horizon = oldest.id if proven else ""
    # Either clock may be the wrong one, so what is dated in the future stays until it is replaced.
    is_full = _fills_retention(proven, settings, now, current_chain)
    for entry in catalog.entries:
        is_replaced = is_full and _precedes(entry.manifest, oldest, current_chain)
        if entry.manifest.started > limit and not is_replaced:
            kept.append(entry)
    dropped = {entry.id for entry in catalog.entries} - {entry.id for entry in kept}
    by_position = sorted((entry.manifest for entry in kept), key=lambda one: -one.start_lsn)
    needed_from = {one.chain: one.start_lsn for one in by_position}
    found = []
    for name in catalog.files:
        if match := names.OF_BACKUP.fullmatch(name):
            is_expired = match[1] in dropped or match[1] < horizon
        elif match := names.HISTORY.fullmatch(name):
            is_expired = match[1] not in (*needed_from, current_chain) and match[1] < horizon
        elif wal := WalRange.parse(name):
            is_old = is_full if wal.at > limit else bool(proven) and wal.at < oldest.started
            is_expired = is_old and wal.end <= needed_from.get(wal.chain, wal.end)
        else:
            is_expired = False
        if is_expired:
            found.append(name)
    return sorted(found, key=lambda name: (not names.INFO.fullmatch(name), name))


def _fills_retention(proven: list[Manifest], settings: Backups, now: datetime, chain: str) -> bool:
    """Whether these verified backups alone restore the running database as far back as is asked."""
    if not proven or proven[-1].chain != chain:
        return False
    window = now - timedelta(seconds=settings.keep_s)
    return len(proven) >= settings.keep_at_most or proven[0].finished <= window


def _precedes(one: Manifest, other: Manifest, current_chain: str) -> bool:
    return one.end_lsn < other.end_lsn if one.chain == other.chain else one.chain != current_chain


def _kept(entries: list[Entry], settings: Backups, now: datetime) -> list[Entry]:
    verified = [entry for entry in entries if entry.state == VERIFIED][-settings.keep_at_most :]
    window = now - timedelta(seconds=settings.keep_s)
    # The newest backup from before the window is the one that restores to its beginning.
    before = [entry for entry in verified if entry.manifest.finished <= window]
    first = before[-1] if before else next(iter(verified), None)
    since = entries[entries.index(first) :] if first else entries
    unproven = [entry.id for entry in since if not entry.has_ever_passed][:-MAX_UNPROVEN]
    return [entry for entry in since if entry.id not in unproven]
