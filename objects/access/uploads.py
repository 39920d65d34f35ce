"""Authorizing the later requests of a multipart upload, by what its first request asked for."""

from __future__ import annotations

from dataclasses import replace

from objects.access import auditing, authorization, grantee_emails, screening
from objects.access.evaluator import evaluate
from objects.access.operations import OPERATIONS
from objects.access.parameters import Parameters
from objects.access.requester import Requester
from objects.metadata import queries
from objects.metadata.found import Found
from objects.metadata.queries import Upload
from objects.store import Store
from objects.values import wire
from objects.values.draft import UNCONDITIONAL, Conditions
from objstore_core.base.errors import AccessDenied, NoSuchUpload
from objstore_core.base.names import is_hex


async def authorize_upload(
    store: Store,
    who: Requester,
    operation: str,
    bucket: str,
    key: str,
    upload_id: str,
    *,
    conditions: Conditions = UNCONDITIONAL,
    copy_source: str | None = None,
) -> tuple[Found, Upload]:
    """The upload, which may be completed already. `NoSuchUpload` if there is none."""
    found = await authorization.find(store, who, bucket, key)
    upload = None
    if found.bucket is not None and is_hex(upload_id, 32):
        upload = await queries.upload(store.lanes, wire.upload_id(upload_id), found.bucket.id, key)
    if upload is None:
        screening.screen(found, who, operation, key, may_be_initiator=False)
        raise NoSuchUpload(upload_id=upload_id)
    parameters = replace(
        Parameters.of_upload(upload), conditions=conditions, copy_source=copy_source
    )
    parameters.grantee_emails = await grantee_emails.look_up(store, upload.acl)
    wanted, caller = OPERATIONS[operation], found.caller

    def require(fresh: Found, given: Parameters) -> None:
        request = authorization.request_for(fresh, who, wanted, key, given)
        if wanted.is_for_initiator and upload.initiator_id == (caller and caller.user_id):
            decision = evaluate(request)
            if not decision.allowed and not decision.is_explicit_deny:
                request.action = "s3:PutObject"
        authorization.enforce(fresh, request)

    def check(fresh: Found) -> None:
        try:
            require(fresh, parameters)
        except AccessDenied:
            if upload.lock_hold or not (fresh.bucket and fresh.bucket.object_lock):
                raise
            # An upload without a legal hold does not record whether it was begun with OFF.
            require(fresh, replace(parameters, lock=parameters.lock._replace(hold=False)))

    authorization.check_now_and_at_commit(found, check)
    await authorization.count_against_bucket(store, who, found)
    if operation == "ListParts":
        await auditing.read(store, who, found, operation, key)
    return found, upload
