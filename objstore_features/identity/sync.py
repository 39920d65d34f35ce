"""Applying what has changed at a source since its people logged in.

An error is never a departure. A person who is not found has left only if the same search finds
other people, and most of the known people are still there.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator
from functools import partial
from uuid import UUID

from django.db import transaction

from objstore_core.base import clock
from objstore_core.base.errors import IDPCommunicationError, StoreError
from objstore_core.base.io import deadline
from objstore_core.tenants.iam.external import ExternalAccount, IdentitySource, SyncStatus
from objstore_features.identity import accounts, directory, dn, grants, renames
from objstore_features.identity.directory import Directory
from objstore_features.identity.people import Person

log = logging.getLogger(__name__)

# From this many on, the absence of more than half of the known people needs a confirmation.
MASS_DEPARTURE = 5
_PER_CONNECTION = 50
_DEPARTED = ExternalAccount.State.DEPARTED
_Answer = Person | StoreError | None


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
            self._source.accounts.only("source", "external_id", "subject", "state", "as_of")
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
        yield from self._identify_mapped_entries()
        missing = []
        for start in range(0, len(known) or 1, _PER_CONNECTION):
            batch = known[start : start + _PER_CONNECTION]
            answers = directory.ask(self._source, partial(self._look_up, batch))
            for account in batch:
                answer = answers[account.id]
                if answer is None:
                    missing.append(account)
                elif isinstance(answer, StoreError):
                    self._problems.append(answer.message)
                else:
                    self._change(
                        account, partial(accounts.update, person=answer, force=self._force)
                    )
                yield
        if len(missing) >= MASS_DEPARTURE and len(missing) > len(known) / 2 and not self._force:
            raise IDPCommunicationError(
                f"{len(missing)} of {len(known)} people are missing from the directory. If they"
                f" have left, run `objstore identity sync {self._source} --force`."
            )
        for account in missing:
            self._change(account, accounts.mark_departed)
            yield

    def _identify_mapped_entries(self) -> Iterator[None]:
        """An entry can be renamed before any of its people has logged in."""
        names = list(self._source.mappings.filter(entries={}).values_list("subject", flat=True))
        for start in range(0, len(names), _PER_CONNECTION):
            batch = names[start : start + _PER_CONNECTION]
            seen = directory.ask(self._source, partial(self._ids_of, batch))
            with transaction.atomic():
                accounts.lock()
                renames.note_entries(self._source, seen)
            yield

    def _ids_of(self, names: list[str], found: Directory) -> dict[str, str]:
        seen = {}
        for name in names:
            try:
                if entry_id := found.id_at(name):
                    seen[entry_id] = name
            except StoreError as error:
                self._problems.append(error.message)
            deadline.progress()
        return seen

    def _look_up(self, batch: list[ExternalAccount], found: Directory) -> dict[UUID, _Answer]:
        answers: dict[UUID, _Answer] = {}
        for account in batch:
            try:
                answers[account.id] = found.follow(account.external_id, account.subject)
                if answers[account.id] is None and not self._force:
                    _require_other_users(found, account.subject)
            except StoreError as error:
                answers[account.id] = error
            deadline.progress()
        return answers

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
        except IDPCommunicationError as error:
            self._problems.append(error.message)


def _require_other_users(found: Directory, subject: str) -> None:
    every = found.options.user_bases
    bases = [base for base in every if dn.is_within(subject, base)] or every
    if not any(map(found.shows_users, bases)):
        raise IDPCommunicationError(f"The directory shows nobody at all in {grants.listed(bases)}.")
