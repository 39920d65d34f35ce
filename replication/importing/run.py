"""One import: for each bucket, copy what is missing, compare both sides, and carry the settings."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator, Sequence
from dataclasses import asdict
from itertools import islice
from typing import Any

from botocore.exceptions import ClientError
from django.db import transaction

from buckets import control
from buckets.values import BucketView
from core import clock
from core.config import config
from core.errors import InvalidRequest, PreconditionFailed, StoreError
from core.names import check_bucket_name
from core.observability import metrics
from jobs.catalogue import IMPORT
from jobs.enqueue import enqueue
from jobs.models import Job
from objects import blocking
from objects.store import Store
from replication import inventory, remotes
from replication.importing import settings, versions
from replication.importing.versions import RemoteVersion
from replication.inventory import Entry, Report
from replication.models import Import
from tenants import accounts, audit

KEYS_PER_STEP = 64
_KEYS_AT_ONCE = 8
_ACTOR = "import"

_Keys = list[tuple[str, list[RemoteVersion], list[Entry]]]


def start(
    remote_name: str, buckets: Sequence[str], tenant: str | None, actor: str
) -> tuple[Import, Job]:
    """Queue an import of these buckets, or of all. The tenant defaults to the remote's."""
    remote = remotes.find(remote_name)
    owner = (
        remote.tenant
        if remote.tenant and not tenant
        else accounts.find_tenant(tenant or config().cluster.tenant)
    )
    client, names = remotes.client(remote), sorted({check_bucket_name(name) for name in buckets})
    try:
        for name in names:
            client.list_objects_v2(Bucket=name, MaxKeys=1)
        names = names or list(
            client.get_paginator("list_buckets").paginate().search("Buckets[].Name")
        )
    except remotes.CLIENT_ERRORS as error:
        raise InvalidRequest(f"Cannot list the buckets of {remote.name}: {error}") from error
    with transaction.atomic():
        run = Import.objects.create(remote=remote, tenant=owner, buckets=names)
        enqueue(IMPORT, run.id)
        audit.record(actor, "import.start", remote.name, tenant=owner.name, buckets=len(names))
        return run, Job.objects.get(family=IMPORT.name, key=str(run.id))


def describe(run: Import) -> dict[str, Any]:
    shown = ("id", "buckets", "copied_versions", "copied_bytes", "created", "finished")
    return {
        "remote": run.remote.name,
        "tenant": run.tenant.name,
        **{name: getattr(run, name) for name in shown},
        **asdict(Report(**run.report)),
    }


class Importer:
    """The run's row holds its position, so that the report and the position move together."""

    def __init__(self, run: Import) -> None:
        self._run = run
        self._client = remotes.client(run.remote)
        self._report = Report(**run.report)

    def steps(self) -> Iterator[None]:
        run = self._run
        while not run.finished:
            number, phase, after = run.position or (0, "copy", "")
            if number == len(run.buckets):
                run.finished = clock.now()
                self._save(number, phase, after)
                return
            name = run.buckets[number]
            try:
                for key in self._phase(name, phase, after):
                    self._save(number, phase, key)
                    yield
            except (StoreError, ClientError) as error:
                _raise_if_temporary(error)
                self._report.add("bucket", bucket=name, detail=str(error))
                phase = "compare"
            self._save(*((number, "compare", "") if phase == "copy" else (number + 1, "copy", "")))
            yield

    def _phase(self, name: str, phase: str, after: str) -> Iterator[str]:
        versioning = settings.read(self._client, "get_bucket_versioning", name).get("Status")
        bucket = control.create(self._run.tenant_id, name, region=config().s3.region, actor=_ACTOR)
        if versioning and not bucket.versioning:
            control.set_versioning(bucket.id, versioning, actor=_ACTOR)
        if phase == "copy":
            settings.prepare(self._client, bucket, _ACTOR)
        theirs = versions.listing(self._client, name, after, is_versioned=bool(versioning))
        keys = inventory.by_key(theirs, inventory.entries(bucket.id, after))
        while step := list(islice(keys, KEYS_PER_STEP)):
            if phase == "copy":
                blocking.call(self._copy, bucket, step)
            else:
                self._compare(bucket, step)
            yield step[-1][0].partition("\0")[0]
        if phase == "compare":
            # Last, so that lifecycle rules remove nothing before it is compared.
            for setting, reason in settings.carry(self._client, bucket, _ACTOR):
                self._report.add("setting", bucket=name, detail=f"{setting}: {reason}")

    async def _copy(self, store: Store, bucket: BucketView, keys: _Keys) -> None:
        slots = asyncio.Semaphore(_KEYS_AT_ONCE)

        async def copy_key(theirs: list[RemoteVersion], ours: list[Entry]) -> None:
            tags = {one.identity: json.loads(one.tags) for one in ours}
            async with slots:
                for version in theirs:
                    await self._copy_version(
                        store, bucket, version, tags.get(str(version.identity(bucket)))
                    )

        for outcome in await asyncio.gather(
            *(copy_key(theirs, ours) for _, theirs, ours in keys), return_exceptions=True
        ):
            if outcome is not None:
                raise outcome

    async def _copy_version(
        self,
        store: Store,
        bucket: BucketView,
        version: RemoteVersion,
        known_tags: dict[str, str] | None,
    ) -> None:
        try:
            await versions.copy(store, self._client, bucket, version, known_tags)
        except (StoreError, ClientError) as error:
            _raise_if_temporary(error)
            reason = (
                "A newer object has this key here."
                if isinstance(error, PreconditionFailed)
                else str(error)
            )
            self._report.add(
                "failed",
                bucket=bucket.name,
                key=version.key,
                version=version.version_id,
                detail=reason,
            )
            return
        if known_tags is None:
            self._run.copied_versions += 1
            self._run.copied_bytes += version.size
            metrics.imported_bytes.add(by=version.size)

    def _compare(self, bucket: BucketView, keys: _Keys) -> None:
        for key, theirs, ours in keys:
            sizes = {one.identity: one.size for one in ours}
            for version in theirs:
                self._report.compared += 1
                if sizes.pop(str(version.identity(bucket)), None) != version.size:
                    self._report.add(
                        "missing", bucket=bucket.name, key=key, version=version.version_id
                    )
            for identity in sizes:
                self._report.add(
                    "extra", bucket=bucket.name, key=key, version=identity.replace("-", "")
                )

    def _save(self, number: int, phase: str, after: str) -> None:
        self._run.position, self._run.report = [number, phase, after], asdict(self._report)
        self._run.save(force_update=True)


def _raise_if_temporary(error: Exception) -> None:
    """The job retries an overloaded or failing store. A source's 500 may be one broken object."""
    status = (
        error.response["ResponseMetadata"]["HTTPStatusCode"]
        if isinstance(error, ClientError)
        else getattr(error, "status", 0)
    )
    if status in (429, 502, 503, 504, 507):
        raise error
