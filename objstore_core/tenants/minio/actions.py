"""Which of our S3 actions a statement of a MinIO policy allows or denies."""

from __future__ import annotations

from collections.abc import Sequence

from objstore_core.tenants.policy.patterns import Patterns
from objstore_core.tenants.policy.vocabulary import ACTIONS


def _named(service: str, names: str) -> frozenset[str]:
    return frozenset(f"{service}:{name}" for name in names.split())


# The actions of the admin calls that are served.
ADMIN = _named(
    "admin",
    """ServerInfo DataUsageInfo GetBucketQuota SetBucketQuota CreateUser DeleteUser ListUsers
    GetUser EnableUser DisableUser AddUserToGroup RemoveUserFromGroup GetGroup ListGroups
    EnableGroup DisableGroup CreatePolicy DeletePolicy GetPolicy ListUserPolicies
    AttachUserOrGroupPolicy UpdatePolicyAssociation CreateServiceAccount UpdateServiceAccount
    RemoveServiceAccount ListServiceAccounts""",
)
# MinIO has these, and no request needs them here.
UNUSED = _named("s3", "DeleteBucketCors HeadBucket PutObjectFanOut ResetBucketReplicationState")
# MinIO stores no ACL but `private`, so none of its policies allows another.
SET_ACL = _named("s3", "PutBucketAcl PutObjectAcl PutObjectVersionAcl")
# MinIO decides these by the bucket's name alone.
OBJECT_ACL = _named("s3", "GetObjectAcl GetObjectVersionAcl PutObjectAcl PutObjectVersionAcl")
# At MinIO, either stands for both.
GET_OBJECT = _named("s3", "GetObject GetObjectVersion")
GET_TAGS = _named("s3", "GetObjectTagging GetObjectVersionTagging")
ON_OBJECTS = frozenset(
    action for action in ACTIONS if "Object" in action and "Bucket" not in action
) | _named("s3", "AbortMultipartUpload ListMultipartUploadParts ReplicateDelete ReplicateTags")

# The actions that allow one of ours at MinIO, where that is not just the action of the same name.
_ALLOWED_BY = {
    f"s3:{ours}": _named("s3", theirs)
    for ours, theirs in {
        "GetObject": "GetObject GetObjectVersion",
        "GetObjectVersion": "GetObject GetObjectVersion",
        "DeleteObjectVersion": "DeleteObject",
        "ListBucketVersions": "ListBucket ListBucketVersions",
        "GetObjectVersionTagging": "GetObjectTagging",
        "PutObjectVersionTagging": "PutObjectTagging",
        "DeleteObjectVersionTagging": "DeleteObjectTagging",
        "GetBucketAcl": "GetBucketPolicy",
        "GetObjectAcl": "GetBucketPolicy",
        "GetObjectVersionAcl": "GetBucketPolicy",
        "PutBucketAcl": "PutBucketPolicy",
        "PutObjectAcl": "PutBucketPolicy",
        "PutObjectVersionAcl": "PutBucketPolicy",
        "ListTagsForResource": "GetBucketTagging",
        "TagResource": "PutBucketTagging",
        "UntagResource": "PutBucketTagging",
    }.items()
}


def matching(patterns: Sequence[str], among: frozenset[str]) -> frozenset[str]:
    """The actions that any of the patterns matches."""
    return frozenset(filter(Patterns(patterns, ignore_case=True).matches, among))


def decided(named: frozenset[str], *, is_deny: bool) -> frozenset[str]:
    """Our actions that follow from the `named` ones. An action that is denied by name stays so."""
    found = {ours for ours in ACTIONS if not named.isdisjoint(_ALLOWED_BY.get(ours, (ours,)))}
    return frozenset(found | (named & ACTIONS) if is_deny else found)


def element(actions: frozenset[str], patterns: Sequence[str]) -> dict[str, list[str]]:
    """A short Action or NotAction element for a statement on S3's resources.

    It keeps those of `patterns` that match nothing but `actions`.
    """
    if actions == ACTIONS:
        return {"Action": ["s3:*"]}
    if len(actions) > len(ACTIONS) / 2:
        return {"NotAction": sorted(ACTIONS - actions)}
    kept = [one for one in patterns if frozenset() < matching([one], ACTIONS) <= actions]
    return {"Action": sorted({*kept, *(actions - matching(kept, ACTIONS))})}
