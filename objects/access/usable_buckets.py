"""ListBuckets as at MinIO: a caller who may not see all buckets sees those that it can use."""

from __future__ import annotations

from objects.access.evaluator import evaluate
from objects.access.operations import OPERATIONS
from objects.access.parameters import Parameters
from objects.access.request import AccessRequest
from objects.values.client import Client
from objstore_core.tenants.principal import Caller

_TOP_LEVEL = Parameters(prefix="", delimiter="/")


def is_usable(caller: Caller, client: Client, bucket: str) -> bool:
    """Whether the caller's own policies allow listing the bucket or asking for its location."""
    return any(
        evaluate(
            AccessRequest(
                caller,
                operation.needs[0].action,
                client,
                bucket,
                None,
                operation=operation,
                parameters=_TOP_LEVEL,
            )
        ).allowed
        for operation in (OPERATIONS["ListObjects"], OPERATIONS["GetBucketLocation"])
    )
