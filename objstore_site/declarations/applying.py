"""Applies a file in one transaction. A dry run does the same and rolls it back.

The services are thus the only validators, and a difference is whatever writing a resource changes.
"""

from __future__ import annotations

from collections.abc import Container

from django.db import DataError, OperationalError, transaction
from psycopg.errors import DeadlockDetected
from rest_framework.exceptions import ValidationError

from objstore_core.base.errors import StoreError
from objstore_core.base.request_context import acting_as
from objstore_core.django_helpers.commands import command_context
from objstore_site.declarations import history, leftovers, parsing
from objstore_site.declarations.kinds.keys import declared_secrets
from objstore_site.declarations.problems import Refusal, invalid_file
from objstore_site.declarations.report import Report
from objstore_site.declarations.resource import Context, Resource, Skipped
from objstore_site.declarations.source import Json, Location, Source

_DEADLOCK_RETRIES = 2


def apply(
    source: Source, versions: history.History, *, dry_run: bool = False, reactivate: bool = False
) -> Report:
    """Raises `InvalidFile`, or a `StoreError` during an outage. Nothing has changed then."""

    @transaction.atomic
    def attempt() -> Report:
        history.lock()
        context = Context(reactivate)
        resources = parsing.parse(source, context)
        if not (dry_run or versions.was_applied()):
            # Hashing is slow, so it comes before any bucket is locked.
            context.keys.record(source.path.name, declared_secrets(resources))
        kept = leftovers.find(context, resources)
        report = _Run(source, Report(dry_run, kept=kept)).apply_all(resources)
        if dry_run:
            transaction.set_rollback(True)
            return report
        for resource in resources:
            resource.before_commit()
        if report.changes or versions.latest_digest() != versions.digest:
            versions.record(complete=not report.skipped)
        return report

    with acting_as(command_context("apply")):
        for _ in range(_DEADLOCK_RETRIES):
            try:
                return attempt()
            except OperationalError as error:
                if not isinstance(error.__cause__, DeadlockDetected):
                    raise
        return attempt()


class _Run:
    def __init__(self, source: Source, report: Report) -> None:
        self._source, self._report = source, report
        # Entries that this cell does not have. What they contain is skipped with them.
        self._absent: set[Location] = set()

    def apply_all(self, pending: list[Resource]) -> Report:
        """A refused resource is tried again after the others, one of which it may depend on."""
        while pending:
            errors: dict[Location, Refusal] = {}
            remaining = []
            for resource in pending:
                if _is_below(resource, errors):
                    remaining.append(resource)
                elif not _is_below(resource, self._absent) and (error := self._try(resource)):
                    errors[resource.location] = error
                    remaining.append(resource)
            if len(remaining) == len(pending):
                raise invalid_file(self._source, errors)
            pending = remaining
        return self._report

    def _try(self, resource: Resource) -> Refusal | None:
        resource.withheld.clear()
        try:
            self._apply(resource)
        except Skipped as reason:
            self._absent.add(resource.location)
            resource.withheld.append(str(reason))
        except ValidationError as error:
            return error
        except DataError:
            return ValidationError("A value is out of range.")
        except StoreError as error:
            if error.status == 503:
                raise
            return error
        for line in resource.withheld:
            self._report.skipped.append(self._source.describe(resource.location, line))
        return None

    @transaction.atomic
    def _apply(self, resource: Resource) -> None:
        before = after = resource.read()
        if before is None or not resource.is_satisfied(before):
            _write(resource, before)
            after = resource.read()
        if after != before:
            self._report.add_change(resource.label, before, after or {})
            return
        transaction.set_rollback(True)  # so it leaves no audit entry, revision, job or lock
        if not resource.withheld:
            self._report.unchanged += 1


def _write(resource: Resource, current: Json | None) -> None:
    here = resource.context.here
    if not resource.is_identity or here is None or here.is_directory:
        resource.write(current)
        return
    reason = f"Only the directory cell {here.directory} changes identities. Apply the file there."
    if current is None:
        raise Skipped(reason)
    resource.withheld.append(reason)


def _is_below(resource: Resource, entries: Container[Location]) -> bool:
    return any(resource.location[:end] in entries for end in range(len(resource.location)))
