"""The access rules of a copy, for CopyObject, UploadPartCopy and the items of a batch."""

from __future__ import annotations

from dataclasses import dataclass

from objects.access import authorization
from objects.access.operations import OPERATIONS
from objects.access.parameters import Parameters
from objects.access.requester import Requester
from objects.metadata.found import Found, VersionView
from objects.values.draft import Draft
from objstore_core.base.errors import AccessDenied, InvalidRequest, NoSuchKey, NoSuchVersion
from objstore_core.tenants.policy import purposes


@dataclass(frozen=True, kw_only=True, slots=True)
class Source:
    """What is copied. `expected_owner` is the account that its bucket must belong to."""

    bucket: str
    key: str
    version_id: str | None = None
    expected_owner: str | None = None

    def __str__(self) -> str:
        """The value of s3:x-amz-copy-source."""
        version = f"?versionId={self.version_id}" if self.version_id else ""
        return f"{self.bucket}/{self.key}{version}"


def require_source(
    target: Found, found: Found, who: Requester, source: Source, *, copies_tags: bool
) -> VersionView:
    """Require reading the source, again when the copy to `target` commits. Returns its version."""
    if found.bucket and source.expected_owner not in (None, found.bucket.account_id):
        raise AccessDenied()
    parameters = Parameters(
        version_id=source.version_id, copies_tags=copies_tags, purpose=purposes.COPY
    )

    def check(fresh: Found) -> None:
        current = Found(found.question, fresh.caller, found.bucket, found.version, {})
        authorization.check_operation(
            who, OPERATIONS["CopySource"], source.key, parameters, current
        )

    authorization.check_now_and_at_commit(target, check)
    version = found.version
    if version is not None and not version.is_marker:
        return version
    if version is not None and source.version_id is not None:
        raise InvalidRequest(
            "The source of a copy request may not specifically refer to a delete marker by"
            " version id."
        )
    if not authorization.may_learn_absence(found, who.client, source.key, is_authorized=True):
        raise AccessDenied()
    if source.version_id is not None:
        raise NoSuchVersion(key=source.key, version_id=source.version_id)
    raise NoSuchKey(key=source.key)


def require_target(
    target: Found,
    who: Requester,
    key: str,
    source: Source,
    draft: Draft,
    directive: str | None,
    emails: dict[str, str] | None = None,
) -> None:
    """Require writing the copy. `draft` includes what it takes over from the source."""
    parameters = Parameters.of_draft(draft)
    parameters.grantee_emails = emails
    parameters.copy_source, parameters.metadata_directive = str(source), directive
    authorization.require_operation(target, who, "CopyObject", key, parameters)
    authorization.require_acl_accepted(target, draft.acl)
