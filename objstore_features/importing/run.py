"""One import: for each bucket, copy what is missing, compare both sides, and carry the settings."""

from __future__ import annotations

from collections.abc import Generator, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import asdict
from datetime import datetime
from functools import cached_property
from itertools import islice
from typing import Any

from django.db import transaction

from buckets import control, directory
from buckets.models import Bucket
from buckets.values import BucketView
from objects import blocking
from objects.access.authorization import check_standing
from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import (
    BucketAlreadyExists,
    StoreError,
)
from objstore_core.base.names import check_bucket_name
from objstore_core.tenants.iam import delegating
from objstore_features.importing import (
    copying,
    findings,
    identity_sources,
    quotas,
    selection,
    settings,
    unlisted,
    versions,
)
from objstore_features.importing.copying import Copier, is_temporary, source_answers
from objstore_features.importing.description import describe
from objstore_features.importing.services import Services
from objstore_features.importing.source import creation_dates, list_buckets, source_buckets
from objstore_features.importing.starting import start
from objstore_features.importing.versions import RemoteVersion
from objstore_features.replication.access.principal import Principal
from objstore_features.replication.errors import Refused, reason_of
from objstore_features.replication.formats import inventory
from objstore_features.replication.formats.inventory import Entry, Report
from objstore_features.replication.models import Import
from objstore_features.replication.peers.remote_client import (
    CLIENT_ERRORS,
    RemoteClient,
)

# The functions were released under this module's name.
__all__ = ["Importer", "describe", "list_buckets", "source_buckets", "start"]

KEYS_PER_STEP = 200
# The listing runs so many versions ahead, which gives the progress bar its total.
_LISTED_AHEAD = 100_000
_ACTOR = "import"

_Keys = list[tuple[str, list[RemoteVersion], list[Entry]]]


class Importer:
    """Lists the buckets into items, which `Copier` copies, and compares each once it has no more.

    The run's row holds its positions, so that the report and the positions move together.
    """

    def __init__(self, run: Import, client: RemoteClient, services: Services) -> None:
        self._run, self._client, self._services = run, client, services
        self._report = Report(**run.report)
        self._principal = Principal(delegating.of_root(run.tenant_id))
        self._copier = Copier(run, client, self._principal, self._report)
        # The phase is `compare` only in a position that an earlier release saved.
        number, phase, after = run.position or (0, "copy", "")
        is_compared = phase == "compare"
        self._listed = (number + 1, "") if is_compared else (number, after)
        saved: Sequence[Any] = run.comparison or (number, after if is_compared else "", [], 0)
        self._compared, self._left_out = (saved[0], saved[1]), set(saved[2])
        self._failures: int = saved[3]  # of listings, in a row
        self._passes: dict[str, Iterator[tuple[BucketView, _Keys]]] = {}
        self._retry_at = 0.0
        self._is_dry = run.mode == Import.Mode.DRY_RUN
        # Only the last pass of follow mode compares, and carries the settings.
        self._is_interim = run.mode == Import.Mode.FOLLOW and not run.state["is_final"]
        self._ahead = run.items.count()

    def steps(self) -> Generator[bool]:
        """Yields whether nothing is in flight. Raises `NotYet` while it can only wait."""
        run, copier = self._run, self._copier
        try:
            is_over = run.finished is not None
            while not is_over:
                self._principal.refresh()
                wants_more = copier.start() or self._ahead < _LISTED_AHEAD
                has_advanced = clock.monotonic() >= self._retry_at and (
                    (wants_more and self._list()) or self._compare()
                )
                if not (has_advanced or copier.is_busy):
                    if self._compared[0] == len(run.buckets):
                        yield from identity_sources.steps(
                            run, self._client, self._services, self._report
                        )
                        is_over = True
                        self._end()
                    else:
                        copier.rest()
                copier.wait(is_hurried=has_advanced)
                self._save()
                yield not copier.is_busy
        finally:
            copier.close()

    def _end(self) -> None:
        run = self._run
        if run.mode == Import.Mode.FOLLOW:
            began = run.state.pop("began")
            run.state |= {"synced": began, "last_report": asdict(self._report)}
        if not self._is_interim:
            run.finished = clock.now()

    def _queue(self, bucket: BucketView, keys: _Keys) -> None:
        items = selection.select(self._run, bucket, keys, self._report)
        if self._is_dry:
            plan = self._run.state["plan"][bucket.name]
            plan["versions"] += sum(one.known_tags is None for one in items)
            plan["bytes"] += sum(one.size for one in items)
            self._report.compared += sum(len(theirs) for _, theirs, _ in keys)
        else:
            selection.save(self._run, bucket, items)
            self._ahead += len(items)

    def _list(self) -> bool:
        """Queue the versions of the next keys. False if all buckets are listed."""
        number, after = self._listed
        if number == len(self._run.buckets):
            return False
        with self._reporting("copy", number):
            step = None if number in self._left_out else self._next("copy", number, after)
            if step is None:
                self._listed = (number + 1, "")
            else:
                self._listed = (number, _last_key(step[1]))
                with transaction.atomic():
                    self._queue(*step)
                    self._save()
        return True

    def _compare(self) -> bool:
        """Compare the next keys. False if their bucket is still being copied."""
        run = self._run
        number, after = self._compared
        if number >= self._listed[0]:
            return False
        same_name = Bucket.objects.filter(name=run.buckets[number]).values("id")
        if run.items.filter(bucket_id__in=same_name).exists():
            return False
        with self._reporting("compare", number):
            step = None if number in self._left_out else self._next("compare", number, after)
            if step is None:
                self._compared = (number + 1, "")
            else:
                self._compare_keys(*step)
                self._compared = (number, _last_key(step[1]))
        return True

    def _next(self, phase: str, number: int, after: str) -> tuple[BucketView, _Keys] | None:
        if phase not in self._passes:
            self._passes[phase] = self._pass(self._run.buckets[number], phase, after)
        step = next(self._passes[phase], None)
        if step is None:
            del self._passes[phase]
        self._failures = 0
        return step

    def _pass(self, name: str, phase: str, after: str) -> Iterator[tuple[BucketView, _Keys]]:
        if phase == "compare" and self._is_interim:
            return
        versioning = settings.read(self._client, "get_bucket_versioning", name).get("Status")
        if (caller := self._principal.caller) is not None:
            check_standing(caller)
        if self._is_dry:
            bucket = self._imagined(name, versioning)
        else:
            bucket = self._prepared(name, versioning, phase)
        keeps_keys = not settings.has_own_key(self._client, bucket)
        theirs = versions.listing(
            self._client, name, after, is_versioned=bool(versioning), keeps_keys=keeps_keys
        )
        keys = inventory.by_key(theirs, inventory.entries(bucket.id, after))
        is_listed = phase == "copy" or not self._is_dry
        search = None
        if phase == ("copy" if self._is_dry else "compare") and settings.is_minio(
            self._client, name
        ):
            search = unlisted.Search(self._client, name, self._run.state, is_dry=self._is_dry)
        while is_listed and (step := list(islice(keys, KEYS_PER_STEP))):
            if search is not None:
                search.report((key for key, listed, _ in step if listed), self._report)
            yield bucket, step
        if phase == "compare":
            # Last, so that lifecycle rules remove nothing before it is compared.
            left_out = list(settings.carry(self._client, bucket, _ACTOR, is_dry=self._is_dry))
            if versioning and bucket.versioning != versioning:
                left_out.append(("versioning", f"It is {versioning} at the source, but not here."))
            if self._run.mode == Import.Mode.FOLLOW:
                left_out += settings.only_here(self._client, bucket)
            found = [(findings.SETTING, f"{setting}: {reason}") for setting, reason in left_out]
            carry_notifications = self._services.carry_notifications
            found += carry_notifications(self._client, bucket, _ACTOR, is_dry=self._is_dry)
            if settings.is_minio(self._client, name):
                found += quotas.carry(self._client, bucket, _ACTOR, is_dry=self._is_dry)
            for problem, detail in found:
                self._report.add(problem, bucket=name, detail=detail)

    @cached_property
    def _creation_dates(self) -> dict[str, datetime]:
        return creation_dates(self._client)

    def _prepared(self, name: str, versioning: str | None, phase: str) -> BucketView:
        is_new = not Bucket.objects.filter(name=name).exists()
        created = self._creation_dates.get(name) if is_new else None
        bucket = control.create(
            self._run.tenant_id, name, region=config().s3.region, actor=_ACTOR, created=created
        )
        if versioning and not bucket.versioning:
            settings.require(bucket, "PutBucketVersioning")
            control.set_versioning(bucket.id, versioning, actor=_ACTOR)
            bucket = control.get(name)
        if phase == "copy":
            settings.prepare(self._client, bucket, _ACTOR)
        return control.get(name)

    def _imagined(self, name: str, versioning: str | None) -> BucketView:
        """The bucket as an import would find or create it. Saves nothing."""
        row = Bucket.objects.filter(name=check_bucket_name(name)).first()
        is_elsewhere = row is None and directory.listed().filter(name=name).exists()
        if is_elsewhere or (row is not None and row.tenant_id != self._run.tenant_id):
            raise BucketAlreadyExists(bucket_name=name)
        plan = self._run.state.setdefault("plan", {})
        plan.setdefault(name, {"is_new": row is None, "versions": 0, "bytes": 0})
        row = row or Bucket(name=name, tenant=self._run.tenant, created=clock.now())
        row.versioning = row.versioning or versioning or ""
        return BucketView.of(row)

    @contextmanager
    def _reporting(self, phase: str, number: int) -> Iterator[None]:
        """A bucket that keeps failing while the source answers is reported and left out."""
        try:
            yield
        except (StoreError, Refused, *CLIENT_ERRORS) as error:
            self._passes.pop(phase, None)
            if is_temporary(error):
                is_outage = isinstance(error, StoreError) or not blocking.call(
                    source_answers, self._client
                )
                self._failures += not is_outage
                if self._failures < copying.ATTEMPTS:
                    self._retry_at = clock.monotonic() + copying.backoff_s(self._failures)
                    if is_outage:
                        self._copier.suspend(error)
                    return
            self._failures = 0
            self._report.add("bucket", bucket=self._run.buckets[number], detail=reason_of(error))
            self._left_out.add(number)

    def _compare_keys(self, bucket: BucketView, keys: _Keys) -> None:
        for key, theirs, ours in keys:
            sizes = {one.identity: one.size for one in ours}
            there = {str(version.identity(bucket)): version for version in reversed(theirs)}
            if [one for one in there if one in sizes] != [one for one in sizes if one in there]:
                self._report.add("order", bucket=bucket.name, key=key)
            for identity, version in reversed(there.items()):
                self._report.compared += 1
                if sizes.pop(identity, None) != version.size:
                    self._report.add(
                        "missing", bucket=bucket.name, key=key, version=version.version_id
                    )
            for identity in sizes:
                self._report.add(
                    "extra", bucket=bucket.name, key=key, version=identity.replace("-", "")
                )

    @transaction.atomic
    def _save(self) -> None:
        self._copier.record()
        self._run.position = [self._listed[0], "copy", self._listed[1]]
        self._run.comparison = [*self._compared, sorted(self._left_out), self._failures]
        self._run.report = asdict(self._report)
        # Not `finish_requested`, which another process sets.
        counters = ("copied_versions", "copied_bytes", "finished")
        self._run.save(update_fields=["position", "comparison", "report", "state", *counters])


def _last_key(keys: _Keys) -> str:
    return keys[-1][0].partition("\0")[0]
