"""All documents of one bucket, and the rules that hold between them."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property
from typing import TypeVar, cast

from buckets.configuration.access import (
    ENFORCED,
    OBJECT_WRITER,
    BucketPolicy,
    OwnershipControls,
    PublicAccessBlock,
)
from buckets.configuration.acl import PRIVATE, Acl
from buckets.configuration.container import ContainerAcl
from buckets.configuration.document import Document
from buckets.configuration.iceberg import IcebergCatalog, refuse_expiry, require_library
from buckets.configuration.lifecycle import LifecycleConfiguration, VersionRetention
from buckets.configuration.mfa_delete import MfaDelete, refuse_deleting
from buckets.configuration.notifications import Notifications
from buckets.storage_classes import BUILT_IN, Classes, check_transitions
from objstore_core.base.errors import (
    AccessControlListNotSupported,
    AccessDenied,
    InvalidBucketAclWithObjectOwnership,
)
from objstore_core.tenants.policy.statements import Policy

D = TypeVar("D", bound=Document)


class BucketConfiguration:
    """One revision of a bucket's documents, each parsed on first use."""

    def __init__(
        self,
        bucket: str,
        owner: str,
        stored: Mapping[str, str],
        legacy_acls: bool = False,
        classes: Classes = BUILT_IN,
    ) -> None:
        self._bucket = bucket
        self._owner = owner
        self._classes = classes
        self._stored = stored
        self._parsed: dict[str, Document] = {}
        if legacy_acls and PublicAccessBlock.KIND not in stored:
            self._parsed[PublicAccessBlock.KIND] = PublicAccessBlock(ignore_public_acls=True)

    def get(self, kind: type[D]) -> D | None:
        if kind.KIND not in self._parsed and kind.KIND in self._stored:
            self._parsed[kind.KIND] = kind.from_row(self._stored[kind.KIND], self._bucket)
        return cast("D | None", self._parsed.get(kind.KIND))

    @cached_property
    def policy(self) -> Policy | None:
        document = self.get(BucketPolicy)
        return None if document is None else document.compiled

    @cached_property
    def acl(self) -> Acl:
        return self.get(Acl) or PRIVATE

    @cached_property
    def container_acl(self) -> ContainerAcl | None:
        return self.get(ContainerAcl)

    @cached_property
    def notifies_reads(self) -> bool:
        rules = self.get(Notifications)
        return rules is not None and rules.has_read_events

    @property
    def ignores_referrers(self) -> bool:
        """A container ACL is named like an ACL and grants like a policy, so both blocks apply."""
        return self.public_access.ignore_public_acls or self.public_access.restrict_public_buckets

    @cached_property
    def ownership(self) -> str:
        controls = self.get(OwnershipControls)
        return OBJECT_WRITER if controls is None else controls.ownership

    @cached_property
    def public_access(self) -> PublicAccessBlock:
        return self.get(PublicAccessBlock) or PublicAccessBlock()

    @property
    def is_public(self) -> bool:
        """Whether the policy or the bucket's ACL lets strangers in. Objects have their own ACLs."""
        block = self.public_access
        if self.policy is not None and self.policy.is_public and not block.restrict_public_buckets:
            return True
        if self.container_acl and self.container_acl.read.is_public and not self.ignores_referrers:
            return True
        return self.acl.is_public and not block.ignore_public_acls

    def check(self, document: Document) -> None:
        """Refuse a new document, or an object's ACL, that conflicts with the present ones."""
        if isinstance(document, MfaDelete):
            refuse_deleting(self.get(LifecycleConfiguration), self.get(VersionRetention))
        elif MfaDelete.KIND in self._stored:
            refuse_deleting(document)
        if isinstance(document, Acl):
            if self.ownership == ENFORCED and document.canned != "bucket-owner-full-control":
                raise AccessControlListNotSupported(bucket_name=self._bucket)
            if document.is_public and self.public_access.block_public_acls:
                raise AccessDenied("Public ACLs are blocked by the bucket's BlockPublicAcls.")
        elif isinstance(document, ContainerAcl):
            block = self.public_access
            if self.ownership == ENFORCED:
                raise AccessControlListNotSupported(bucket_name=self._bucket)
            is_blocked = block.block_public_acls or block.block_public_policy
            # Swift clients cannot see the block, so an ACL that it would disable is refused too.
            if document.read.is_public and (is_blocked or self.ignores_referrers):
                raise AccessDenied("Referrer ACLs are blocked by the bucket's public access block.")
        elif isinstance(document, BucketPolicy):
            if document.compiled.is_public and self.public_access.block_public_policy:
                raise AccessDenied("Public policies are blocked by the bucket's BlockPublicPolicy.")
        elif isinstance(document, LifecycleConfiguration):
            check_transitions(document, self._classes)
            if self.get(IcebergCatalog):
                refuse_expiry(document)
        elif isinstance(document, IcebergCatalog):
            require_library()
            refuse_expiry(self.get(LifecycleConfiguration))
        elif document == OwnershipControls(ENFORCED) and (
            self.acl.grants_beyond(self._owner) or self.container_acl
        ):
            raise InvalidBucketAclWithObjectOwnership(bucket_name=self._bucket)
