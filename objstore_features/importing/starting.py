"""Checking a request for an import, and queueing its job."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing

from django.db import transaction

from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import (
    AccountProblem,
    InvalidRequest,
)
from objstore_core.base.names import check_bucket_name
from objstore_core.jobs.catalogue import IMPORT, IMPORT_PASSES
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import Job
from objstore_core.tenants import accounts, audit
from objstore_features.importing import (
    iam_export,
    identity_sources,
)
from objstore_features.importing.source import list_buckets
from objstore_features.replication.models import Import, Remote
from objstore_features.replication.peers import remotes
from objstore_features.replication.peers.remote_client import (
    CLIENT_ERRORS,
    RemoteClient,
)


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
