"""Whether a base backup or a restore test is due. The scheduler asks without loading either."""

from __future__ import annotations

from datetime import datetime, timedelta

from objstore_core.base import backoff, clock
from objstore_core.base.clock_jumps import latest_plausible
from objstore_core.django_helpers import statements
from objstore_core.jobs import sleep_state
from objstore_features.backup.models import Backup, BackupState
from objstore_features.backup.settings import effective

# Between two attempts. It doubles with each failure, up to the second value.
RETRY_S, MAX_RETRY_S = 300.0, 3600.0
TEST_RETRY_S = 900.0


# The cursor of a `backup_wal` round that found only the store's own heartbeats.
IDLE = "idle"
_MAY_WAL_WAIT = """
SELECT b.archived BETWEEN pg_postmaster_start_time() AND clock_timestamp()
   AND NOT journal_is_behind()
   AND NOT EXISTS (SELECT FROM journal_state WHERE greatest(copied, snapshot_at) >= b.archived)
   AND pg_current_wal_lsn() - '0/0' - b.archived_lsn < least(
           1 << 30, nullif(pg_size_bytes(current_setting('max_slot_wal_keep_size')), -1) / 2)
  FROM backup_state b WHERE b.chain <> '' AND b.wal_error = '' AND b.destination = 'drives'
"""
_LAST_IDLE = """
SELECT max(finished) FROM job_done
 WHERE family = 'backup_wal' AND finished > now() - interval '1 hour' AND cursor #>> '{}' = %s
"""
_RECORD_IDLE = """
INSERT INTO job_done (id, family, subject, key, state, priority, cursor, done, attempts, token,
    owed_again, cancel_requested, last_error, detail, run_at, created, changed, finished, outcome)
VALUES (gen_random_uuid(), 'backup_wal', '', 'sleep', 'leased', 0, to_jsonb(%(cursor)s::text), 0, 0,
    0, false, false, '', '{}', %(at)s, %(at)s, %(at)s, %(at)s, 'done')
"""


def may_wal_wait() -> bool:
    """Whether archiving would wake the drives of an idle store, whose slot can keep the WAL."""
    settings = effective()
    return (
        settings.enabled
        and settings.destination == "drives"
        and bool(statements.one(_MAY_WAL_WAIT))
    )


def needs_wal_rounds() -> bool:
    """Whether the archive would fall behind without the `backup_wal` job."""
    has_chain = BackupState.objects.exclude(chain="").exists()
    return has_chain and effective().enabled and not may_wal_wait()


def record_wal_idle(at: datetime) -> None:
    """Record the last check of a sleep like an idle round, in whose place it was made."""
    if BackupState.objects.exclude(chain="").exists():
        statements.changed(_RECORD_IDLE, at=at, cursor=IDLE)


def wal_last_idle() -> datetime | None:
    """When the archive was lately found to lack no change, without being written to."""
    if sleep_state.is_asleep():
        return clock.now()
    found: datetime | None = statements.one(_LAST_IDLE, IDLE)
    return found


def has_work() -> bool:
    """Whether a base backup or a restore test is due."""
    if not effective().enabled:
        return False
    state, now = BackupState.load(), statements.one("SELECT now()")
    return is_due(state, now) or is_test_due(state, now)


def is_due(state: BackupState, now: datetime) -> bool:
    """Whether to take a base backup now."""
    settings = effective()
    if state.attempted is None:
        # A restored database has a destination, and archives no WAL until its next base backup.
        if not state.destination and (now - state.created).total_seconds() < settings.first_after_s:
            return False
    elif state.attempted > latest_plausible(now):
        return True
    else:
        failures, seed = max(state.failures, 1), state.attempted.timestamp()
        wait_s = backoff.delay_s(failures, RETRY_S, MAX_RETRY_S, seed=seed)
        if abs(now - state.attempted).total_seconds() < min(wait_s, settings.interval_s):
            return False
    newest = newest_verified(now)
    if newest is None or now - newest.finished >= timedelta(seconds=settings.interval_s):
        return True
    # After a gap, only a new base backup makes the present restorable again.
    return not state.wal_unavailable and (not state.chain or newest.chain != state.chain)


def is_test_due(state: BackupState, now: datetime) -> bool:
    """Whether to test the chain now."""
    if newest_in_chain(state) is None:
        return False
    if state.test_attempted and abs(now - state.test_attempted).total_seconds() < TEST_RETRY_S:
        return False
    if state.tested is None or state.tested_branch != state.branch:
        return True
    return abs(now - state.tested).total_seconds() >= effective().interval_s / 2


def newest_verified(now: datetime) -> Backup | None:
    """A backup that is dated in the future does not count, because its age is unknown."""
    dated = Backup.objects.filter(finished__lte=latest_plausible(now))
    return dated.filter(state=Backup.State.VERIFIED).order_by("finished").last()


def newest_in_chain(state: BackupState) -> Backup | None:
    live = Backup.objects.filter(state=Backup.State.VERIFIED, chain=state.chain).exclude(chain="")
    return live.filter(finished__lte=latest_plausible(clock.now())).order_by("finished").last()
