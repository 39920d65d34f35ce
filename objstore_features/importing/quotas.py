"""Carrying over the quota of a MinIO bucket."""

from __future__ import annotations

from collections.abc import Iterator

from botocore.exceptions import ClientError

from buckets import control
from buckets.models import Bucket
from buckets.values import BucketView
from objstore_core.base.errors import StoreError
from objstore_core.tenants.limits import size_text
from objstore_features.importing import minio_admin
from objstore_features.importing.findings import NOTE, SETTING, Finding
from objstore_features.replication.errors import reason_of
from objstore_features.replication.peers.remote_client import BadAnswer, RemoteClient


def carry(
    client: RemoteClient, bucket: BucketView, actor: str, *, is_dry: bool
) -> Iterator[Finding]:
    """Set the quota unless the bucket has one. Call it last, so that it refuses no copy."""
    try:
        theirs = minio_admin.quota_bytes(client, bucket.name)
        ours = Bucket.objects.filter(id=bucket.id).values_list("quota_bytes", flat=True).first()
        if theirs is None or theirs == ours:
            return
        if ours is not None:
            yield SETTING, f"quota: It is {size_text(theirs)} at the source. This one was kept."
        elif not is_dry:
            control.set_limits(bucket.id, {"quota_bytes": theirs}, actor=actor)
    except (ClientError, BadAnswer) as error:
        # A key that may only read objects is enough for an import, and most buckets have no quota.
        response = error.response["ResponseMetadata"] if isinstance(error, ClientError) else {}
        problem = SETTING if response.get("HTTPStatusCode", 0) >= 500 else NOTE
        yield problem, f"quota: It cannot be read, so none was set: {reason_of(error)}"
    except StoreError as error:
        yield SETTING, f"quota: {reason_of(error)}"
