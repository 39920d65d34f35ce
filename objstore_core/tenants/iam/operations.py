"""The operations of IAM and STS, with the actions that each needs and its condition keys.

The facts are those of AWS's Service Authorization Reference. Services describe a request as
`Facts`, and the operation's row decides which of them a policy sees.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from objstore_core.tenants.policy.tags import tag_keys

# Values of condition keys, in normalized spelling.
Keys = Mapping[str, Sequence[str]]

TAG_SESSION = "sts:TagSession"
SET_SOURCE_IDENTITY = "sts:SetSourceIdentity"


@dataclass(frozen=True, kw_only=True)
class Facts:
    """What a request acts on and asks for."""

    resource_tags: Mapping[str, str] = field(default_factory=dict)
    request_tags: Mapping[str, str] = field(default_factory=dict)
    # The names of tags that the request removes or replaces.
    removed_tags: Sequence[str] = ()
    transitive_tags: Sequence[str] = ()
    policy_arn: str | None = None
    session_name: str | None = None
    external_id: str | None = None
    source_identity: str | None = None

    def condition_keys(self) -> Keys:
        single = {
            "iam:policyarn": self.policy_arn,
            "sts:rolesessionname": self.session_name,
            "sts:externalid": self.external_id,
            "sts:sourceidentity": self.source_identity,
        }
        return {
            **{key: [value] for key, value in single.items() if value},
            **tag_keys("aws:resourcetag", self.resource_tags),
            **tag_keys("iam:resourcetag", self.resource_tags),
            **tag_keys("aws:requesttag", self.request_tags),
            "aws:tagkeys": list(dict.fromkeys([*self.request_tags, *self.removed_tags])),
            "sts:transitivetagkeys": self.transitive_tags,
        }


@dataclass(frozen=True)
class Operation:
    """One row of the table. Without an `action`, every authenticated caller may call it."""

    action: str | None
    # Normalized, and without a tag's name.
    keys: tuple[str, ...] = ()
    # Further actions that a request needs if it sets tags, or a source identity.
    tag_action: str | None = None
    source_identity_action: str | None = None

    def actions(self, facts: Facts) -> list[str]:
        """The actions that must all be allowed."""
        needed = (
            self.action,
            self.tag_action if facts.request_tags else None,
            self.source_identity_action if facts.source_identity else None,
        )
        return [action for action in needed if action is not None]

    def condition_keys(self, facts: Facts) -> Keys:
        """The keys that have a value, besides those of the caller and the connection."""
        known = facts.condition_keys()
        return {key: known[key] for key in known if key.partition("/")[0] in self.keys}


def _iam(names: str, *keys: str, tag_action: str | None = None) -> dict[str, Operation]:
    return {name: Operation(f"iam:{name}", keys, tag_action) for name in names.split()}


_NEW_TAGS = ("aws:requesttag", "aws:tagkeys")
_TAGS = ("aws:resourcetag",)
_PRINCIPAL_TAGS = ("aws:resourcetag", "iam:resourcetag")
_SESSION = (
    *_PRINCIPAL_TAGS,
    *_NEW_TAGS,
    "sts:transitivetagkeys",
    "sts:rolesessionname",
    "sts:sourceidentity",
)

OPERATIONS: dict[str, Operation] = {
    # The account
    **_iam("GetAccountSummary ListUsers ListGroups ListRoles ListPolicies"),
    **_iam("ListOpenIDConnectProviders ListSAMLProviders ListAccountAliases"),
    **_iam("ListInstanceProfiles ListServerCertificates ListVirtualMFADevices"),
    # Users
    **_iam("CreateUser", *_NEW_TAGS, tag_action="iam:TagUser"),
    **_iam("TagUser", *_PRINCIPAL_TAGS, *_NEW_TAGS),
    **_iam("UntagUser", *_PRINCIPAL_TAGS, "aws:tagkeys"),
    **_iam("AttachUserPolicy DetachUserPolicy", *_PRINCIPAL_TAGS, "iam:policyarn"),
    **_iam(
        """GetUser UpdateUser DeleteUser ListUserTags ListGroupsForUser ListAttachedUserPolicies
        PutUserPolicy GetUserPolicy DeleteUserPolicy ListUserPolicies
        CreateAccessKey UpdateAccessKey DeleteAccessKey ListAccessKeys
        GetLoginProfile DeleteLoginProfile ListMFADevices ListSSHPublicKeys
        ListSigningCertificates ListServiceSpecificCredentials""",
        *_PRINCIPAL_TAGS,
    ),
    # Only REST has their equivalents: console accounts, and `explain`.
    **_iam("CreateLoginProfile UpdateLoginProfile SimulatePrincipalPolicy", *_PRINCIPAL_TAGS),
    # Groups
    **_iam("AttachGroupPolicy DetachGroupPolicy", "iam:policyarn"),
    **_iam(
        """CreateGroup GetGroup UpdateGroup DeleteGroup AddUserToGroup RemoveUserFromGroup
        PutGroupPolicy GetGroupPolicy DeleteGroupPolicy ListGroupPolicies
        ListAttachedGroupPolicies"""
    ),
    # Roles
    **_iam("CreateRole", *_NEW_TAGS, tag_action="iam:TagRole"),
    **_iam("TagRole", *_PRINCIPAL_TAGS, *_NEW_TAGS),
    **_iam("UntagRole", *_PRINCIPAL_TAGS, "aws:tagkeys"),
    **_iam("AttachRolePolicy DetachRolePolicy", *_PRINCIPAL_TAGS, "iam:policyarn"),
    **_iam(
        """GetRole UpdateRole UpdateRoleDescription UpdateAssumeRolePolicy DeleteRole ListRoleTags
        PutRolePolicy GetRolePolicy DeleteRolePolicy ListRolePolicies ListAttachedRolePolicies
        ListInstanceProfilesForRole""",
        *_PRINCIPAL_TAGS,
    ),
    # Managed policies
    **_iam("CreatePolicy", *_NEW_TAGS, tag_action="iam:TagPolicy"),
    **_iam("TagPolicy", *_TAGS, *_NEW_TAGS),
    **_iam("UntagPolicy", *_TAGS, "aws:tagkeys"),
    **_iam(
        """GetPolicy DeletePolicy ListPolicyTags ListEntitiesForPolicy CreatePolicyVersion
        GetPolicyVersion DeletePolicyVersion ListPolicyVersions SetDefaultPolicyVersion""",
        *_TAGS,
    ),
    # OIDC providers
    **_iam("CreateOpenIDConnectProvider", *_NEW_TAGS, tag_action="iam:TagOpenIDConnectProvider"),
    **_iam("TagOpenIDConnectProvider", *_TAGS, *_NEW_TAGS),
    **_iam("UntagOpenIDConnectProvider", *_TAGS, "aws:tagkeys"),
    **_iam(
        """GetOpenIDConnectProvider DeleteOpenIDConnectProvider ListOpenIDConnectProviderTags
        AddClientIDToOpenIDConnectProvider RemoveClientIDFromOpenIDConnectProvider
        UpdateOpenIDConnectProviderThumbprint""",
        *_TAGS,
    ),
    # STS
    "GetCallerIdentity": Operation(None),
    "GetSessionToken": Operation(None),
    "AssumeRole": Operation(
        "sts:AssumeRole", (*_SESSION, "sts:externalid"), TAG_SESSION, SET_SOURCE_IDENTITY
    ),
    "AssumeRoleWithWebIdentity": Operation(
        "sts:AssumeRoleWithWebIdentity", _SESSION, TAG_SESSION, SET_SOURCE_IDENTITY
    ),
}
