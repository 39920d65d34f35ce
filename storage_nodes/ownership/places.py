"""Compares the owner record of a place outside the store with the database, and renews it."""

from __future__ import annotations

import logging
from abc import ABC, abstractmethod
from contextlib import suppress
from dataclasses import replace
from datetime import timedelta
from typing import NoReturn

from objstore_core.base import clock
from objstore_core.base.errors import NotOwner, StoreError
from objstore_core.django_helpers import statements, trail
from objstore_core.jobs import instance
from objstore_core.jobs.models import OutsidePlace
from objstore_core.jobs.step import NotYet
from storage_nodes.cluster import holds
from storage_nodes.ownership.record import MAX_LISTED, OwnerRecord, Phase, short_id

log = logging.getLogger(__name__)
State = OutsidePlace.State

# More than two rounds of the `ownership` job, in which a running original rejects a claim.
CLAIM_WAIT_S = 40
# How long a check is relied on, and how often a record follows the database's position.
CHECK_VALID_S = 2.0
ADVANCE_EVERY_S = 60
_RETRY_UNRECORDED = timedelta(minutes=5)

# A record names only what the journal has, so that a rebuilt database still contains it.
_PRESENT = """
SELECT h.id, least(h.position, greatest(s.xid::text::bigint - (s.id = 0)::integer, 0)),
       extract(epoch FROM clock_timestamp())::bigint,
       s.xid IS NOT NULL AND NOT EXISTS (
           SELECT FROM change c WHERE c.xid >= (SELECT journal_covers())
              AND c.body ->> 'table' = 'database_history')
  FROM database_history h
  LEFT JOIN journal_state s ON s.snapshot IS NOT NULL AND s.origin = journal_origin()
 WHERE h.is_current AND h.server = history_server()
"""
_CONTAINS = """
SELECT EXISTS (SELECT FROM database_history WHERE id = %s AND position >= %s)
   AND NOT EXISTS (SELECT FROM database_history WHERE left(id::text, 8) = ANY (%s::text[]))
"""


class CannotRecord(Exception):
    """The place works, but does not let this store keep a record."""


class Place(ABC):
    """A tier, replica or backup destination. Its methods block, and raise if it is down."""

    # Whether only operators can write there, so that its record may stop the whole store.
    is_trusted = True
    # Whether the record follows the database even while nothing else is written there.
    follows_database = True

    def __init__(self, name: str) -> None:
        self.name = name
        self.has_record = True  # as of the last check
        self._valid_until = float("-inf")
        self._is_settled = False

    @abstractmethod
    def read(self) -> str:
        """The record; empty if there is none."""

    @abstractmethod
    def write(self, text: str, *, is_takeover: bool = False) -> None:
        """Create or replace the record. A takeover also supersedes one on write-once storage."""

    def require_owner(self) -> bool:
        """Call it before each change. Raises `NotOwner`; false if nothing may be destroyed yet."""
        if clock.monotonic() >= self._valid_until:
            self._is_settled = self.renew(is_changing=True)
            self._valid_until = clock.monotonic() + CHECK_VALID_S
        return self._is_settled

    def require_settled(self) -> None:
        """Call it before a job deletes or overwrites. Raises `NotOwner` or `NotYet`."""
        if not self.require_owner():
            raise NotYet(f"checking that no other instance uses {self.name}", after_s=2)

    def renew(self, phase: Phase = Phase.RUNNING, *, is_changing: bool = False) -> bool:
        """Check the record now, and bring it up to date. It answers as `require_owner` does."""
        generation = instance.current().generation
        instance.refuse_in_copy()
        row = OutsidePlace.objects.filter(name=self.name).first()
        row = row or OutsidePlace(name=self.name, generation=generation)
        is_takeover = row.generation < generation
        if row.state == State.FOREIGN and not is_takeover:
            raise NotOwner(f"{row.reason} {instance.FIX}")
        may_skip = row.state == State.UNRECORDED and not is_changing
        if may_skip and abs(clock.now() - row.checked) < _RETRY_UNRECORDED:
            self.has_record = False
            return True
        self.has_record = True
        try:
            if is_takeover and not self._take(is_changing):
                return True  # the takeover stays pending
            is_settled = is_takeover or self._follow(row, phase, is_changing)
        except CannotRecord as error:
            self.has_record = False
            _save(row, State.UNRECORDED, f"No owner record can be kept at {self.name}. {error}")
            return True
        if is_takeover or row.state != State.OWNED:
            row.generation = generation
            _save(row, State.OWNED, "")
        return is_settled

    def _take(self, is_changing: bool) -> bool:
        """False if a change may go on without the write, as deletes at a full place must."""
        text = ""
        with suppress(CannotRecord):  # a takeover may have another way to write
            text = self.read()  # fails at an empty mount point
        statements.rows("SELECT history_current()")
        present, _ = _present()
        assert present is not None
        try:
            self.write(present.encode(), is_takeover=True)
        except StoreError:
            with suppress(ValueError):
                if is_changing and (not text or _is_contained(OwnerRecord.decode(text))):
                    return False
            raise
        return True

    def _follow(self, row: OutsidePlace, phase: Phase, is_changing: bool) -> bool:
        found = self._load(row)
        present, is_journaled = _present()
        if found and not _is_contained(found):
            if present is None or short_id(present.history) not in found.follows:
                self._give_way(row)
            self._reject(found, present)
            return True
        if present is None or not is_journaled:
            return found is None
        wanted = _successor(found, replace(present, phase=phase))
        if wanted.phase is Phase.CLAIMED and wanted != found:
            self.write(wanted.encode())  # an original can object only to a claim that it sees
        elif (
            found is None
            or (wanted.history, wanted.phase) != (found.history, found.phase)
            or (_is_behind(found, wanted) and (is_changing or self.follows_database))
        ):
            self._write_if_possible(wanted)
        return wanted.phase is not Phase.CLAIMED

    def _load(self, row: OutsidePlace) -> OwnerRecord | None:
        for _ in range(2):  # a read may overlap a write
            text = self.read()
            with suppress(ValueError):
                return OwnerRecord.decode(text) if text else None
        reason = f"The owner record at {self.name} is damaged, or from a later release."
        _save(row, State.DAMAGED, reason)
        raise NotOwner(f"{reason} {instance.FIX}")

    def _write_if_possible(self, record: OwnerRecord) -> None:
        """A place that is full must still take deletes."""
        try:
            self.write(record.encode())
        except StoreError as error:
            log.warning("Owner record not written", extra={"place": self.name, "why": str(error)})

    def _reject(self, claim: OwnerRecord, present: OwnerRecord) -> None:
        """The claim takes this running history for ended, so it comes from a snapshot."""
        # First, because a primary that a failover has replaced cannot commit.
        trail.tell("system", "ownership.defend", self.name)
        log.warning("Rejected the claim of a copy of this store", extra={"place": self.name})
        self.write(replace(present, rejected=(short_id(claim.history), *claim.rejected)).encode())

    def _give_way(self, row: OutsidePlace) -> NoReturn:
        # A merge or a repair may still bring that history in.
        if holds.current() or not holds.is_compared():
            raise NotOwner(f"The database lacks the history that last wrote to {self.name}.")
        reason = f"Another instance of this store, or a later state of it, owns {self.name}."
        if self.is_trusted:
            instance.mark_copy(reason, row.generation)
        else:
            _save(row, State.FOREIGN, reason)
        raise NotOwner(f"{reason} {instance.FIX}")


def is_history_journaled() -> bool:
    """Whether records can name the running history, as they can seconds after a start."""
    return _present()[1]


def _is_contained(record: OwnerRecord) -> bool:
    return bool(statements.one(_CONTAINS, record.history, record.position, list(record.rejected)))


def _present() -> tuple[OwnerRecord | None, bool]:
    """The record of the running history, if that has begun, and whether the journal has it."""
    for history, position, now_s, is_journaled in statements.rows(_PRESENT):
        return OwnerRecord(history=history, position=position, written_s=now_s), is_journaled
    return None, False


def _successor(found: OwnerRecord | None, present: OwnerRecord) -> OwnerRecord:
    """What replaces a record that this database contains."""
    if found is None:
        return present
    present = replace(present, rejected=found.rejected)
    if found.history == present.history:
        has_waited = abs(present.written_s - found.written_s) >= CLAIM_WAIT_S
        return found if found.phase is Phase.CLAIMED and not has_waited else present
    if found.phase is Phase.STOPPED:
        return present
    # From inside, a crash looks the same as a snapshot of a store that still runs.
    follows = (*found.follows[: MAX_LISTED - 1], short_id(found.history))
    return replace(present, phase=Phase.CLAIMED, follows=follows)


def _is_behind(found: OwnerRecord, wanted: OwnerRecord) -> bool:
    is_due = abs(wanted.written_s - found.written_s) >= ADVANCE_EVERY_S
    return wanted.position > found.position and (is_due or wanted.phase is Phase.STOPPED)


def _save(row: OutsidePlace, state: str, reason: str) -> None:
    row.state, row.reason, row.checked = state, reason, clock.now()
    OutsidePlace.objects.bulk_create(
        [row],
        update_conflicts=True,
        unique_fields=["name"],
        update_fields=["generation", "state", "reason", "checked"],
    )
