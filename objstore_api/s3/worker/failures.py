"""Describes a failed S3 request for the dashboard."""

from objstore_api.s3.wire import Call
from objstore_core.base.errors import StoreError
from objstore_features.activity.explanations import explain
from objstore_features.activity.recorder import Failure

# These are listed for the key that the request named, although it was not authenticated.
_KEY_ERRORS = frozenset(
    {
        "SignatureDoesNotMatch",
        "InvalidAccessKeyId",
        "InvalidClientTokenId",
        "InvalidToken",
        "ExpiredToken",
        "AccountProblem",
    }
)


def describe_failure(call: Call, status: int, error: StoreError) -> Failure:
    """Tenants read this, so it says no more about an internal error than the response did."""
    is_about_key = error.code in _KEY_ERRORS and hasattr(call, "found")
    claimed = call.found.caller if is_about_key else None
    caller, shown = call.caller or claimed, error.public
    return Failure(
        tenant_id=caller.tenant_id if caller else None,
        bucket=call.bucket,
        operation=call.operation.name,
        resource=call.resource,
        status=status,
        code=shown.code,
        reason=error.message if shown is type(error) else shown.says,
        principal=caller.key_id if caller else "anonymous",
        address=call.peer,
        request_id=call.request_id,
        explanation=explain(error, call.caller, claimed),
    )
