"""Listing the buckets of the store that an import reads from."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from datetime import datetime
from typing import Any

from botocore.exceptions import ClientError

from objstore_core.base import clock
from objstore_core.base.errors import (
    InvalidRequest,
)
from objstore_core.base.io import deadline
from objstore_features.replication.models import Remote
from objstore_features.replication.peers.remote_client import (
    ANSWER_S,
    CLIENT_ERRORS,
    BadAnswer,
    RemoteClient,
)

_MAX_BUCKET_PAGES = 1000


def list_buckets(client: RemoteClient) -> list[str]:
    return [row["Name"] for row in _buckets(client)]


def creation_dates(client: RemoteClient) -> dict[str, datetime]:
    """The plausible dates, by bucket. A key that is limited to some buckets may get none."""
    try:
        dates = {row.get("Name", ""): row.get("CreationDate") for row in _buckets(client)}
    except BadAnswer:
        return {}
    except ClientError as error:
        if error.response["ResponseMetadata"]["HTTPStatusCode"] in (400, 403, 404, 405, 501):
            return {}
        raise
    return {name: at for name, at in dates.items() if at and 0 < at.timestamp() < clock.timestamp()}


def _buckets(client: RemoteClient) -> Iterator[dict[str, Any]]:
    for number, page in enumerate(client.pages("list_buckets")):
        if number == _MAX_BUCKET_PAGES:
            raise BadAnswer("The listing does not end.")
        yield from page.get("Buckets", ())


def source_buckets(remote: Remote) -> list[str]:
    """The buckets to choose from. `InvalidRequest` says why they were not listed in time."""
    try:
        with closing(RemoteClient(remote)) as client:
            return deadline.call(remote.endpoint, lambda: list_buckets(client), timeout_s=ANSWER_S)
    except CLIENT_ERRORS as error:
        raise InvalidRequest(f"Cannot list the buckets of {remote.name}: {error}") from error
