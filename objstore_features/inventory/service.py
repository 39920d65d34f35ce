"""Reading and changing a bucket's inventory configurations."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from buckets import control
from buckets.values import BucketView
from objects.access import authorization, service_principals
from objects.access.parameters import Parameters
from objects.access.requester import Requester
from objects.engine import bucket_changes
from objects.metadata.found import Found
from objects.services import buckets
from objects.store import Store
from objstore_core.base.errors import (
    AccessDenied,
    InvalidArgument,
    InvalidRequest,
    InvalidS3DestinationBucket,
    NoSuchBucket,
    NoSuchConfiguration,
    TooManyConfigurations,
)
from objstore_core.base.names import check_bucket_name
from objstore_core.jobs.catalogue import INVENTORY
from objstore_core.jobs.enqueue import enqueue
from objstore_core.kms import control as kms
from objstore_core.tenants import audit
from objstore_features.inventory import destination
from objstore_features.inventory.configuration import MAX_REPORTS, Report
from objstore_features.inventory.models import InventoryReport

Precondition = Callable[[list[Report]], None]


async def list_reports(
    store: Store, who: Requester, name: str, *, after: str = "", limit: int = MAX_REPORTS
) -> list[InventoryReport]:
    """The configurations with their last runs, by id."""
    bucket = await buckets.get(store, who, name, "ListBucketInventoryConfigurations")
    rows = InventoryReport.objects.filter(bucket_id=bucket.id, name__gt=after.replace("\0", ""))
    return await store.ask(lambda: list(rows.order_by("name")[:limit]))


async def get(store: Store, who: Requester, name: str, report_id: str) -> Report:
    bucket = await buckets.get(store, who, name, "GetBucketInventoryConfiguration")
    return (await store.ask(_find, bucket, report_id)).report


async def put(store: Store, who: Requester, name: str, report: Report) -> None:
    """Add or replace one configuration. Its first report is queued at once."""
    found = await _authorize_put(store, who, name, [report])
    await _change(store, found, lambda stored: stored | {report.id: report})


async def delete(store: Store, who: Requester, name: str, report_id: str) -> None:
    """Remove a configuration, if it exists. The reports that it wrote stay."""
    found = await authorization.authorize(store, who, "DeleteBucketInventoryConfiguration", name)
    await _change(store, found, lambda stored: {n: r for n, r in stored.items() if n != report_id})


async def replace_all(
    store: Store, who: Requester, name: str, reports: Sequence[Report], precondition: Precondition
) -> None:
    """Make these the bucket's configurations. Those that do not change keep their schedule."""
    found = await _authorize_put(store, who, name, reports)
    wanted = {report.id: report for report in reports}
    if len(wanted) < len(reports):
        raise InvalidArgument("Two reports have the same id.", field="id")

    def checked(stored: dict[str, Report]) -> dict[str, Report]:
        precondition(list(stored.values()))
        return wanted

    await _change(store, found, checked)


async def run_now(store: Store, who: Requester, name: str, report_id: str) -> InventoryReport:
    """Queue a report besides the scheduled ones."""
    bucket = (await _authorize_put(store, who, name, [])).bucket
    assert bucket is not None
    row = await store.ask(_find, bucket, report_id)
    if not row.report.enabled:
        raise InvalidRequest("The report is disabled.")
    await store.control(enqueue, INVENTORY, row.id)
    return row


async def accept_source(
    store: Store, who: Requester, name: str, source_name: str, report_id: str
) -> None:
    """Extend a bucket's policy, if need be, to accept a report of another bucket of its tenant."""
    found = await authorization.authorize(store, who, "PutBucketPolicy", name)

    def apply(target: BucketView) -> None:
        source = control.get(check_bucket_name(source_name))
        if source.tenant_id != target.tenant_id:
            raise AccessDenied("For another tenant's bucket, edit the policy yourself.")
        row = _find(source, report_id)
        report = row.report
        if report.destination_bucket != target.name:
            raise InvalidArgument("The report has another destination.", field="id")
        if destination.decide(report, source, target) is None:
            folder = report.folder(source.name)
            policy = service_principals.accepting_policy(
                destination.SERVICE, source, target, folder
            )
            bucket_changes.configure(found, policy)
            if report.enabled:
                # Its first attempt has probably been refused, and is waiting to be repeated.
                enqueue(INVENTORY, row.id)

    await bucket_changes.change(store, found, apply)


async def _authorize_put(
    store: Store, who: Requester, name: str, reports: Sequence[Report]
) -> Found:
    fields = sorted({field for report in reports for field in report.optional_fields})
    parameters = Parameters(inventory_fields=fields)
    operation = "PutBucketInventoryConfiguration"
    return await authorization.authorize(store, who, operation, name, None, parameters)


async def _change(
    store: Store, found: Found, edit: Callable[[dict[str, Report]], dict[str, Report]]
) -> None:
    def apply(bucket: BucketView) -> None:
        rows = InventoryReport.objects.filter(bucket_id=bucket.id).order_by("name")
        stored = {row.name: row.report for row in rows}
        wanted = edit(stored)
        if len(wanted) > MAX_REPORTS:
            raise TooManyConfigurations()
        for name in sorted(stored.keys() | wanted.keys()):
            if stored.get(name) != wanted.get(name):
                rows.filter(name=name).delete()
                if name in wanted:
                    _create(bucket, wanted[name])
                action = f"bucket.inventory.{'put' if name in wanted else 'delete'}"
                actor = bucket_changes.actor_of(found)
                audit.record(actor, action, bucket.name, tenant_id=bucket.tenant_id, id=name)

    await bucket_changes.change(store, found, apply)


def _create(bucket: BucketView, report: Report) -> None:
    """As in S3, the destination's policy may be written afterwards."""
    report.check()
    try:
        target = control.get(report.destination_bucket)
    except NoSuchBucket:
        raise InvalidS3DestinationBucket(field="destination_bucket") from None
    if report.destination_account not in (None, target.account_id, target.canonical_id):
        raise InvalidS3DestinationBucket("The destination belongs to another account.")
    if report.kms_key_id:
        kms.require_usable(report.kms_key_id, target.tenant_id)
    row = InventoryReport.objects.create(
        bucket_id=bucket.id,
        name=report.id,
        settings=report.to_json(),
        destination_tenant_id=target.tenant_id,
    )
    if report.enabled:
        enqueue(INVENTORY, row.id)


def _find(bucket: BucketView, report_id: str) -> InventoryReport:
    rows = InventoryReport.objects.filter(bucket_id=bucket.id)
    row = None if "\0" in report_id else rows.filter(name=report_id).first()
    if row is None:
        raise NoSuchConfiguration()
    return row
