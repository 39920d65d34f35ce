"""One import: for each bucket, copy what is missing, compare both sides, and carry the settings."""

from __future__ import annotations

from collections.abc import Generator, Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import asdict
from datetime import datetime
from itertools import islice
from typing import Any

from django.db import transaction
from django.db.models import Sum

from buckets import control, directory
from buckets.models import Bucket
from buckets.values import BucketView
from objects import blocking
from objects.access.authorization import check_standing
from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import (
    AccountProblem,
    BucketAlreadyExists,
    InvalidRequest,
    StoreError,
)
from objstore_core.base.io import deadline
from objstore_core.base.names import check_bucket_name
from objstore_core.jobs.catalogue import IMPORT, IMPORT_PASSES
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import Job
from objstore_core.tenants import accounts, audit
from objstore_core.tenants.iam import delegating
from objstore_features.importing import (
    copying,
    findings,
    iam_export,
    identity_sources,
    quotas,
    selection,
    settings,
    unlisted,
    versions,
)
from objstore_features.importing.copying import Copier, is_temporary, source_answers
from objstore_features.importing.services import Services
from objstore_features.importing.versions import RemoteVersion
from objstore_features.replication.access.principal import Principal
from objstore_features.replication.errors import Refused, reason_of
from objstore_features.replication.formats import inventory
from objstore_features.replication.formats.inventory import Entry, Report
from objstore_features.replication.models import Import, Remote
from objstore_features.replication.peers import remotes
from objstore_features.replication.peers.remote_client import (
    ANSWER_S,
    CLIENT_ERRORS,
    BadAnswer,
    RemoteClient,
)

KEYS_PER_STEP = 200
# The listing runs so many versions ahead, which gives the progress bar its total.
_LISTED_AHEAD = 100_000
_MAX_BUCKET_PAGES = 1000
_ACTOR = "import"

_Keys = list[tuple[str, list[RemoteVersion], list[Entry]]]


def start(
    remote_name: str,
    buckets: Sequence[str],
    tenant: str | None,
    actor: str,
    *,
    dry_run: bool = False,
    follow: bool = False,
    finish: bool = False,
    identities: bool = False,
    identities_file: bytes | None = None,
) -> tuple[Import, Job]:
    """Queue an import of these buckets, or of all. The tenant defaults to the remote's.

    `follow` and `finish` join the import that follows this remote, if there is one. If that has
    ended, `finish` takes over its buckets, tenant and identities. With `identities`, each pass also
    brings those of MinIO's admin API. Those of `identities_file` are brought before this returns,
    so that no row has to hold their secrets.
    """
    if identities and identities_file is not None:
        raise InvalidRequest("Take the identities from the admin API or from a file, not both.")
    export = None if identities_file is None else iam_export.parse(identities_file)
    if dry_run and (follow or finish):
        raise InvalidRequest("A dry run neither follows nor finishes.")
    remote = remotes.find(remote_name)
    if ended := _ended_following(remote, buckets, tenant) if finish else None:
        tenant = ended.tenant.name
        buckets = buckets or ([] if ended.state["all_buckets"] else ended.buckets)
    owner = (
        remote.tenant
        if remote.tenant and not tenant
        else accounts.find_tenant(tenant or config().cluster.tenant)
    )
    if owner.suspended:
        raise AccountProblem(f"The tenant {owner.name} is suspended.")
    names = sorted({check_bucket_name(name) for name in buckets})
    try:
        with closing(RemoteClient(remote)) as client:
            for name in names:
                client.list_objects_v2(Bucket=name, MaxKeys=1)
            names = names or list_buckets(client)
            if identities:
                identity_sources.fetch(client)
    except CLIENT_ERRORS as error:
        raise InvalidRequest(f"Cannot list the buckets of {remote.name}: {error}") from error
    is_following = follow or finish
    mode = Import.Mode.DRY_RUN if dry_run else Import.Mode.COPY
    run = Import(remote=remote, tenant=owner, buckets=names)
    run.mode = Import.Mode.FOLLOW if is_following else mode
    run.state = {"all_buckets": not buckets}
    run.identities = ended.identities if ended else {}
    # A worker of an earlier release would take any run of its own job type for a plain copy.
    family = IMPORT if run.mode == Import.Mode.COPY and not identities else IMPORT_PASSES
    with transaction.atomic():
        if is_following and (running := _following(remote)) is not None:
            if (buckets and names != running.buckets) or (tenant and owner != running.tenant):
                raise InvalidRequest(
                    f"An import of other buckets, or for another tenant, follows {remote.name}."
                )
            run = running
        else:
            run.save()
            audit.record(actor, "import.start", remote.name, tenant=owner.name, buckets=len(names))
        if identities or export is not None:
            identity_sources.choose(run, export)
        elif finish:
            identity_sources.mark_outdated(run)
        if finish:
            # Each request needs a pass that begins after it.
            if run.finish_requested is not None:
                raise InvalidRequest("The import is already finishing; see `objstore jobs list`.")
            run.finish_requested = clock.now()
            run.save(update_fields=["finish_requested"])
            audit.record(actor, "import.finish", remote.name)
        enqueue(family, run.id)
        return run, Job.objects.get(family=family.name, key=str(run.id))


def _following(remote: Remote) -> Import | None:
    """The unfinished run whose job has not been cancelled. Locks the remote."""
    Remote.objects.select_for_update(no_key=True).get(id=remote.id)
    jobs = Job.objects.filter(family=IMPORT_PASSES.name).values_list("key", flat=True)
    return remote.import_set.filter(
        mode=Import.Mode.FOLLOW, finished=None, id__in=list(jobs)
    ).first()


@transaction.atomic
def _ended_following(remote: Remote, buckets: Sequence[str], tenant: str | None) -> Import | None:
    """The last run in follow mode, if it is over and the request names no other scope."""
    last = remote.import_set.filter(mode=Import.Mode.FOLLOW).order_by("created").last()
    if last is None or _following(remote) is not None:
        return None
    is_other = (buckets and set(buckets) != set(last.buckets)) or (
        tenant and accounts.find_tenant(tenant) != last.tenant
    )
    return None if is_other else last


def list_buckets(client: RemoteClient) -> list[str]:
    names = []
    for number, page in enumerate(client.pages("list_buckets")):
        if number == _MAX_BUCKET_PAGES:
            raise BadAnswer("The listing does not end.")
        names += [row["Name"] for row in page.get("Buckets", ())]
    return names


def source_buckets(remote: Remote) -> list[str]:
    """The buckets to choose from. `InvalidRequest` says why they were not listed in time."""
    try:
        with closing(RemoteClient(remote)) as client:
            return deadline.call(remote.endpoint, lambda: list_buckets(client), timeout_s=ANSWER_S)
    except CLIENT_ERRORS as error:
        raise InvalidRequest(f"Cannot list the buckets of {remote.name}: {error}") from error


def describe(run: Import) -> dict[str, Any]:
    shown = ("id", "buckets", "copied_versions", "copied_bytes", "created", "finished")
    is_open = run.finished is None
    synced = run.state.get("synced")
    synced_at = datetime.fromisoformat(synced) if synced else None
    report = Report(**(run.state.get("last_report", run.report) if is_open else run.report))
    is_dry = run.mode == Import.Mode.DRY_RUN
    return {
        "remote": run.remote.name,
        "tenant": run.tenant.name,
        **{name: getattr(run, name) for name in shown},
        **asdict(report),
        "mode": run.mode,
        "pending_bytes": (is_open and run.items.aggregate(all=Sum("size"))["all"]) or 0,
        "plan": [{"bucket": name, **one} for name, one in run.state.get("plan", {}).items()],
        "synced_at": synced_at,
        "behind_s": (clock.now() - synced_at).total_seconds() if synced_at and is_open else None,
        "finish_requested": run.finish_requested,
        "is_data_complete": None
        if is_open or is_dry
        else not findings.concern_data(report.problems),
        "identities": run.identities.get("counts"),
    }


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
        theirs = versions.listing(self._client, name, after, is_versioned=bool(versioning))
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

    def _prepared(self, name: str, versioning: str | None, phase: str) -> BucketView:
        bucket = control.create(self._run.tenant_id, name, region=config().s3.region, actor=_ACTOR)
        if versioning and not bucket.versioning:
            settings.require(bucket, "PutBucketVersioning")
            control.set_versioning(bucket.id, versioning, actor=_ACTOR)
            bucket = control.get(name)
        if phase == "copy":
            settings.prepare(self._client, bucket, _ACTOR)
        return bucket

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
