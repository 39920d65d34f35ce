"""ListBuckets: the caller's own buckets."""

from __future__ import annotations

from objects.services import buckets
from objects.store import Store
from objstore_api.s3.request.paging import number, read_token, write_token
from objstore_api.s3.shapes.buckets import BucketRow, Party, buckets_result
from objstore_api.s3.wire import Call, Reply, xml_reply
from objstore_core.base.errors import InvalidArgument

MAX_BUCKETS = 10_000


async def list_buckets(call: Call, store: Store) -> Reply:
    """GET /: the buckets of the caller's account, by name."""
    query = call.query
    asked = query.get("max-buckets")
    most = MAX_BUCKETS if asked is None else number("max-buckets", asked, least=1, most=MAX_BUCKETS)
    prefix, region = query.get("prefix"), query.get("bucket-region")
    token = query.get("continuation-token")
    after = read_token(token) if token else ""
    if prefix is not None and "\0" in prefix:
        # No name holds it, the database takes it in no text, and XML could not say it again.
        raise InvalidArgument(argument_name="prefix", argument_value=prefix)
    caller, found = await buckets.list_own(store, call.who, prefix or "", after, most + 1)
    shown = found[:most]
    rows = [
        BucketRow(name=bucket.name, created=bucket.created, region=bucket.region)
        for bucket in shown
        if region is None or bucket.region == region
    ]
    return xml_reply(
        buckets_result(
            Party(canonical_id=caller.canonical_id, display_name=caller.display_name),
            rows,
            prefix=prefix,
            token=write_token(shown[-1].name) if len(found) > most else None,
        )
    )
