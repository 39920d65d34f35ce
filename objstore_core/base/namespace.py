"""What every layer may know about the namespace that this cell has joined.

`objstore_features.namespace.membership` keeps it up to date in the processes that serve requests.
"""

from __future__ import annotations

from contextvars import ContextVar
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Shared:
    regions: frozenset[str]
    # Signs presigned URLs of tokens and console users, so that they outlive a move of the bucket.
    signing_key: bytes
    # The directory has been silent for too long, so this cell refuses requests.
    is_isolated: bool
    # It has just started, and refuses requests until it has the directory's latest changes.
    is_catching_up: bool = False


@dataclass(frozen=True, slots=True)
class Forwarded:
    """About a request that another cell received."""

    bucket: str | None = None
    # The bucket's home is unreachable, so its standby copy answers.
    is_stale: bool = False
    # The S3 endpoint that the client can reach.
    s3_endpoint: str = ""


# How long a process that serves requests may take to notice a change, before and after joining.
UNJOINED_POLL_S, POLL_S = 2.0, 0.5
# The reasons that `/ready` gives.
CATCHING_UP = "this cell is catching up with the namespace's directory"
ISOLATED = "this cell has been cut off from the namespace's directory for too long"
# In the run directory of a home whose store has joined.
JOINED_FILE = "namespace-joined"

shared: Shared | None = None
forwarded: ContextVar[Forwarded | None] = ContextVar("forwarded", default=None)


def has_region(region: str) -> bool:
    return shared is not None and region in shared.regions
