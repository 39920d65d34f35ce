"""Describes a failed S3 request for the dashboard."""

from activity.recorder import Failure
from core.errors import StoreError
from s3.wire import Call


def describe_failure(call: Call, status: int, error: StoreError) -> Failure:
    """Tenants read this, so it says no more about the error than the response did."""
    caller, shown = call.caller, error.public
    return Failure(
        tenant_id=caller and caller.tenant_id,
        bucket=call.bucket,
        operation=call.operation.name,
        resource=call.resource,
        status=status,
        code=shown.code,
        reason=error.message if shown is type(error) else shown.says,
        principal=caller.key_id if caller else "anonymous",
        address=call.peer,
        request_id=call.request_id,
    )
