"""Authorizing a client that listens for events, which reveal keys as a listing does."""

from __future__ import annotations

from objects.access import authorization
from objects.access.evaluator import evaluate
from objects.access.operations import OPERATIONS
from objects.access.parameters import Parameters
from objects.access.request import AccessRequest
from objects.access.requester import Requester
from objects.metadata.found import Found
from objstore_core.base.errors import AccessDenied

# No such action exists, so only a pattern such as `s3:*` or `s3:List*` can allow it.
_UNNAMED_ACTION = "s3:ListUnnamed"


def require_listening(found: Found, who: Requester, operation: str, prefix: str | None) -> None:
    """Raise unless the caller may have the events of the bucket's keys under a prefix.

    A policy that covers listening only by a pattern must allow listing too: it may have been
    written to hide keys, without a thought of listening. A Deny of either action always refuses.
    """
    parameters = Parameters(prefix=prefix)

    def request_for(name: str) -> AccessRequest:
        return authorization.request_for(found, who, OPERATIONS[name], None, parameters)

    listening = request_for(operation)
    authorization.enforce(found, listening)
    listing = evaluate(request_for("ListObjects"))
    if evaluate(request_for("ListenBucketNotification")).is_explicit_deny:
        raise AccessDenied()
    listening.action = _UNNAMED_ACTION
    if not listing.allowed and (listing.is_explicit_deny or evaluate(listening).allowed):
        raise AccessDenied("Listening also needs s3:ListBucket for the prefix.")
