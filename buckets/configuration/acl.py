"""Access control lists of buckets and objects."""

from __future__ import annotations

import json
from collections.abc import Iterable
from dataclasses import dataclass
from typing import NamedTuple, Self

from buckets.configuration.document import Document
from objstore_core.base.errors import InvalidArgument, MalformedACLError

ALL_USERS = "http://acs.amazonaws.com/groups/global/AllUsers"
AUTHENTICATED_USERS = "http://acs.amazonaws.com/groups/global/AuthenticatedUsers"
LOG_DELIVERY = "http://acs.amazonaws.com/groups/s3/LogDelivery"
GROUPS = (ALL_USERS, AUTHENTICATED_USERS, LOG_DELIVERY)
# Placeholders in canned ACLs.
OWNER = "owner"
BUCKET_OWNER = "bucket-owner"

FULL_CONTROL = "FULL_CONTROL"
PERMISSIONS = ("READ", "WRITE", "READ_ACP", "WRITE_ACP", FULL_CONTROL)
MAX_GRANTS = 100


class Grant(NamedTuple):
    """`grantee` is a tenant's canonical id or a group's URI."""

    grantee: str
    permission: str


# What each canned ACL grants besides the owner's FULL_CONTROL.
CANNED: dict[str, tuple[Grant, ...]] = {
    "private": (),
    "public-read": (Grant(ALL_USERS, "READ"),),
    "public-read-write": (Grant(ALL_USERS, "READ"), Grant(ALL_USERS, "WRITE")),
    "authenticated-read": (Grant(AUTHENTICATED_USERS, "READ"),),
    "aws-exec-read": (),
    "bucket-owner-read": (Grant(BUCKET_OWNER, "READ"),),
    "bucket-owner-full-control": (Grant(BUCKET_OWNER, FULL_CONTROL),),
    "log-delivery-write": (Grant(LOG_DELIVERY, "WRITE"), Grant(LOG_DELIVERY, "READ_ACP")),
}


@dataclass(frozen=True)
class Acl(Document):
    """Stored as its canned name, or as a JSON list of grants.

    Make one from user input with `Acl.from_canned` or `buckets.grantees.resolve_acl`.
    """

    KIND = "acl"

    grants: tuple[Grant, ...]
    canned: str | None = None

    def __post_init__(self) -> None:
        check_permissions([grant.permission for grant in self.grants])

    @classmethod
    def from_canned(cls, name: str, *, of_object: bool = False) -> Self:
        if name not in CANNED or (of_object and name == "log-delivery-write"):
            raise InvalidArgument(
                "Unknown canned ACL.", argument_name="x-amz-acl", argument_value=name
            )
        return cls((Grant(OWNER, FULL_CONTROL), *CANNED[name]), name)

    def dumps(self) -> str:
        return self.canned or json.dumps(self.grants, separators=(",", ":"))

    @classmethod
    def loads(cls, text: str | None, bucket: str = "") -> Self:
        if text and text.startswith("["):
            return cls(tuple(Grant(*pair) for pair in json.loads(text)))
        return cls.from_canned(text or "private")

    @property
    def is_public(self) -> bool:
        return any(grant.grantee in (ALL_USERS, AUTHENTICATED_USERS) for grant in self.grants)

    def grants_beyond(self, *owners: str) -> bool:
        """Whether anyone but the owners, given by canonical id, has a grant."""
        return any(grant.grantee not in (OWNER, BUCKET_OWNER, *owners) for grant in self.grants)

    def find(self, grantees: Iterable[str], permission: str) -> Grant | None:
        """A grant that gives the permission to any of the grantees."""
        wanted = {(name, given) for name in grantees for given in (permission, FULL_CONTROL)}
        return next((grant for grant in self.grants if grant in wanted), None)

    def expanded(self, owner: str, bucket_owner: str) -> list[Grant]:
        """The grants with canonical ids in place of the placeholders."""
        ids = {OWNER: owner, BUCKET_OWNER: bucket_owner}
        return [
            Grant(ids.get(grantee, grantee), permission)
            for grantee, permission in self.grants
            if grantee != BUCKET_OWNER or owner != bucket_owner
        ]


def check_permissions(permissions: list[str]) -> None:
    """Validate the permissions of a list of grants, and their number."""
    if len(permissions) > MAX_GRANTS:
        raise MalformedACLError(
            f"The ACL has {len(permissions)} grants; the limit is {MAX_GRANTS}."
        )
    if not set(permissions).issubset(PERMISSIONS):
        raise MalformedACLError(f"A permission must be one of {', '.join(PERMISSIONS)}.")


PRIVATE = Acl.from_canned("private")
