"""MinIO's headers and parameters that are not served. Ignoring one would do something else."""

from __future__ import annotations

from collections.abc import Iterable

from objstore_api.s3.wire import Call
from objstore_core.base.errors import OperationNotImplemented

PREFIX = "x-minio-"
FORCE_DELETE = "x-minio-force-delete"
SNOWBALL = "x-amz-meta-snowball-auto-extract"

_ADVICE = {
    FORCE_DELETE: "Delete each version by its id, as `mc rm --versions` does.",
    "x-minio-extract": "Download the archive, or upload its files as objects.",
}
_REPLICATION = "Use `objstore replication --help`."
_BUCKET_PARAMETERS = {
    "replication-metrics": _REPLICATION,
    "replication-reset": _REPLICATION,
    "replication-reset-status": _REPLICATION,
    "replication-reset-cancel": _REPLICATION,
    "replication-check": _REPLICATION,
    "minio-inventory": "Use S3's inventory configuration.",
}
_OBJECT_PARAMETERS = {"lambdaArn": "There are no object lambda functions."}


def refuse_headers(call: Call) -> None:
    """A switch that is turned off asks for nothing."""
    for name, value in call.headers.items():
        is_served = name == FORCE_DELETE and call.operation.name == "DeleteBucket"
        if name.startswith(PREFIX) and not is_served and value.lower() != "false":
            advice = _ADVICE.get(name, "")
            raise OperationNotImplemented(
                f"MinIO's header {name:.64} is not implemented. {advice}".strip(), header=name
            )


def refuse_parameters(call: Call) -> None:
    refused = _BUCKET_PARAMETERS if call.key is None else _OBJECT_PARAMETERS
    for name in call.query:
        if name in refused or name[: len(PREFIX)].lower() == PREFIX:
            advice = refused.get(name, "")
            raise OperationNotImplemented(
                f"MinIO's parameter {name:.64} is not implemented. {advice}".strip()
            )


def refuse_form_fields(names: Iterable[str]) -> None:
    for name in names:
        if name.startswith(PREFIX) or name == SNOWBALL:
            raise OperationNotImplemented(f"MinIO's form field {name:.64} is not implemented.")


def refuse_snowball(call: Call) -> None:
    """For a multipart upload, which would store the archive instead of its files."""
    if call.headers.get(SNOWBALL, "").lower() == "true":
        raise OperationNotImplemented("An archive is unpacked only if it is sent in one PUT.")
