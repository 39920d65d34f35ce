"""The `x-amz-expiration` header."""

from collections.abc import Mapping
from datetime import UTC, datetime, time
from email.utils import format_datetime
from urllib.parse import quote

from buckets.configuration.lifecycle import LifecycleConfiguration
from s3.request.subject import bucket_of, key_of
from s3.wire import Call, Header, header


def expiration_header(
    call: Call, size: int, tags: Mapping[str, str], written: datetime
) -> list[Header]:
    """For the current version of the request's key; empty if no rule expires it."""
    lifecycle = bucket_of(call).configuration.get(LifecycleConfiguration)
    expiry = lifecycle.expiry(key_of(call), size, tags, written) if lifecycle else None
    if expiry is None:
        return []
    day = format_datetime(datetime.combine(expiry[0], time(), UTC), usegmt=True)
    return [header(b"x-amz-expiration", f'expiry-date="{day}", rule-id="{quote(expiry[1])}"')]
