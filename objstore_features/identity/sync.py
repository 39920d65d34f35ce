"""Applying what has changed at a source since its people logged in.

An error is never a departure. A person who is not found has left only if the same search finds
other people, and most of the known people are still there.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator
from datetime import timedelta
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from django.db import DataError, IntegrityError, transaction

from objstore_core.base import clock
from objstore_core.base.errors import IDPCommunicationError, StoreError
from objstore_core.base.io import deadline
from objstore_core.tenants.iam.external import ExternalAccount, IdentitySource, SyncStatus
from objstore_features.identity import accounts, directory, renames
from objstore_features.identity.directory import Directory
from objstore_features.identity.people import Person

if TYPE_CHECKING:
    from objstore_features.identity.ldap_connection import Entry

T = TypeVar("T")
R = TypeVar("R")

log = logging.getLogger(__name__)

# From this many on, the absence of more than half of the known people needs a confirmation.
MASS_DEPARTURE = 5
# How long the last known groups stand in for those that cannot be read.
GROUPS_GRACE = timedelta(hours=4)
_PER_CONNECTION = 50
_DEPARTED = ExternalAccount.State.DEPARTED


class Synchronization:
    """One pass over a source's accounts. `force` believes empty answers, but still no error."""

    def __init__(self, source: IdentitySource, *, force: bool = False) -> None:
        self._source, self._force = source, force
        self._problems: list[str] = []
        self._checked = self._departed = 0

    def run(self) -> dict[str, int]:
        """Do all of it. `IDPCommunicationError` if somebody could not be checked."""
        for _ in self.steps():
            pass
        if self._problems:
            raise IDPCommunicationError(self._problems[0])
        return {"checked": self._checked, "departed": self._departed}

    def steps(self) -> Iterator[None]:
        """Yields after each account, which has a transaction of its own."""
        known = list(
            self._source.accounts.only(
                "source", "external_id", "subject", "state", "as_of", "groups"
            )
        )
        asks = self._source.kind == "ldap" and self._source.enabled
        for account in known:
            if not asks or account.state == _DEPARTED:
                self._change(account, accounts.reconcile)
                yield
        try:
            if asks:
                yield from self._ask_directory([one for one in known if one.state != _DEPARTED])
        except IDPCommunicationError as error:
            self._problems.insert(0, error.message)
        outcome: dict[str, object] = {"error": "", "succeeded": clock.now()}
        if self._problems:
            outcome = {"error": self._problems[0]}
            log.warning("Identity synchronization is incomplete", extra={"why": self._problems[0]})
        SyncStatus.objects.update_or_create(source=self._source, defaults=outcome)

    def _ask_directory(self, known: list[ExternalAccount]) -> Iterator[None]:
        """Departures come first, so that no error in a name or a group can delay one."""
        directory.ask(self._source, lambda _: None)  # an outage costs one attempt, not one a batch
        present, missing = {}, []
        for account, entry in self._ask_each(known, self._locate):
            if entry is None:
                missing.append(account)
            elif directory.is_disabled(entry):
                self._change(account, accounts.mark_departed)
            else:
                present[account] = entry
            yield
        yield from self._remove_missing(missing, len(known))
        yield from self._identify_mapped_entries()
        yield from self._update(present)

    def _locate(self, found: Directory, account: ExternalAccount) -> Entry | None:
        return found.locate(account.external_id, account.subject, believes_empty=self._force)

    def _remove_missing(self, missing: list[ExternalAccount], total: int) -> Iterator[None]:
        if len(missing) >= MASS_DEPARTURE and len(missing) > total / 2 and not self._force:
            self._problems.insert(
                0,
                f"{len(missing)} of {total} people are missing from the directory. If they"
                f" have left, run `objstore identity sync {self._source} --force`.",
            )
            return
        for account in missing:
            self._change(account, accounts.mark_departed)
            yield

    def _identify_mapped_entries(self) -> Iterator[None]:
        """An entry can be renamed before any of its people has logged in."""
        names = list(self._source.mappings.filter(entries={}).values_list("subject", flat=True))
        for name, entry_id in self._ask_each(names, Directory.id_at):
            if entry_id:
                with transaction.atomic():
                    accounts.lock()
                    renames.note_entries(self._source, {entry_id: name})
            yield

    def _update(self, present: dict[ExternalAccount, Entry]) -> Iterator[None]:
        mapped = self._source.mappings.values_list("entries", flat=True)
        ids = {name: entry_id for entries in mapped for entry_id, name in entries.items()}

        def describe(found: Directory, account: ExternalAccount) -> Person:
            groups = {name: ids.get(name, "") for name in account.groups}
            return found.describe(present[account], groups, believes_empty=self._force)

        complete = set()
        for account, person in self._ask_each(list(present), describe):
            if not person.problems:
                complete.add(account)
            self._problems += person.problems
            self._change(account, partial(accounts.update, person=person, force=self._force))
            yield
        yield from self._limit_stale_groups(list(present), complete)

    def _limit_stale_groups(
        self, present: list[ExternalAccount], complete: set[ExternalAccount]
    ) -> Iterator[None]:
        """A successful pass confirms everybody. While passes fail, `as_of` confirms one person."""
        failing = SyncStatus.objects.filter(source=self._source).exclude(error="").first()
        if failing is None or not self._problems:
            return
        for account in present:
            age = clock.now() - max(account.as_of, failing.succeeded or account.as_of)
            if account in complete and age > GROUPS_GRACE / 4:
                self._source.accounts.filter(pk=account.pk).update(as_of=clock.now())
            elif age > GROUPS_GRACE:
                self._change(account, accounts.mark_unconfirmed)
            yield

    def _ask_each(
        self, items: list[T], question: Callable[[Directory, T], R]
    ) -> Iterator[tuple[T, R]]:
        """Each item with its answer. One that fails is left out, and noted as a problem."""

        def ask_batch(batch: list[T], found: Directory) -> list[tuple[T, R]]:
            answers = []
            for item in batch:
                try:
                    answers.append((item, question(found, item)))
                except StoreError as error:
                    self._problems.append(error.message)
                deadline.progress()
            self._problems += found.base_problems.values()
            return answers

        for start in range(0, len(items), _PER_CONNECTION):
            batch = items[start : start + _PER_CONNECTION]
            try:
                yield from directory.ask(self._source, partial(ask_batch, batch))
            except IDPCommunicationError as error:
                self._problems.append(error.message)

    def _change(self, seen: ExternalAccount, change: Callable[[ExternalAccount], None]) -> None:
        try:
            with transaction.atomic():
                accounts.lock()
                rows = ExternalAccount.objects.select_related("source", "user")
                # A log-in or new options since the pass began know better.
                account = rows.filter(pk=seen.pk, as_of=seen.as_of).first()
                if account is not None and account.source.options == self._source.options:
                    change(account)
                    self._checked += 1
                    self._departed += account.state == _DEPARTED != seen.state
        except StoreError as error:
            self._problems.append(error.message)
        except DataError, IntegrityError:
            log.exception("An account could not be saved")
            self._problems.append(f"The account of {seen.subject} could not be saved.")
