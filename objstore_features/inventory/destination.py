"""Writing a report's files, as far as the destination's policy allows."""

from __future__ import annotations

from collections.abc import Sequence

from buckets.values import BucketView
from objects.access import authorization, service_principals
from objects.engine import writing
from objects.metadata.found import Found
from objects.store import Store
from objects.values.draft import Draft
from objects.values.envelope import EncryptionRequest
from objstore_core.base.errors import AccessDenied, InvalidS3DestinationBucket
from objstore_core.base.io.streams import Whole
from objstore_core.tenants.principal import SYSTEM
from objstore_features.inventory.configuration import Report
from objstore_features.inventory.models import InventoryReport

SERVICE = "s3.amazonaws.com"
_SSE = "s3:x-amz-server-side-encryption"


def decide(report: Report, source: BucketView, target: BucketView, key: str = "") -> bool | None:
    """What the target's policy says about a key, by default about the report's folder."""
    # S3's example policies require this ACL. The files belong to the target's owner anyway.
    keys: dict[str, Sequence[str]] = {"s3:x-amz-acl": ("bucket-owner-full-control",)}
    if report.encryption:
        keys[_SSE] = (report.encryption,)
    if report.kms_key_id:
        keys[f"{_SSE}-aws-kms-key-id"] = (report.kms_key_id,)
    written = [key or report.folder(source.name)]
    return service_principals.decide(SERVICE, source, target, written, keys)


async def authorize(store: Store, row: InventoryReport, source: BucketView, key: str) -> Found:
    """The destination, if it accepts this key. That is checked again when a write commits."""
    report = row.report

    def check(found: Found) -> None:
        target = found.bucket
        if target is None or target.tenant_id != row.destination_tenant_id:
            raise InvalidS3DestinationBucket("The destination bucket was deleted.")
        if source.suspended or target.suspended:
            raise AccessDenied("The tenant of the source or the destination is suspended.")
        if not decide(report, source, target, key):
            raise AccessDenied(
                f"The policy of {target.name} must allow s3:PutObject to the service {SERVICE}"
                f" for the source {source.name}, and must not deny it."
            )

    found = await authorization.look_up(store, SYSTEM.key_id, report.destination_bucket)
    authorization.check_now_and_at_commit(found, check)
    return found


async def write(
    store: Store, row: InventoryReport, source: BucketView, key: str, content: bytes, kind: str
) -> None:
    """Store one file, whose content type is `kind`."""
    found, report = await authorize(store, row, source, key), row.report
    mode = report.encryption
    encryption = None if mode is None else EncryptionRequest(mode, report.kms_key_id)
    draft = Draft(headers={"content-type": kind}, encryption=encryption)
    await writing.put(store, found, key, Whole(content), draft)
