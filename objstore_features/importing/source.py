"""Listing the buckets of the store that an import reads from."""

from __future__ import annotations

from contextlib import closing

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
