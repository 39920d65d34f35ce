"""Decides one access request from user policy, token scope, bucket policy and ACLs. Pure.

An explicit Deny always wins. Within the tenant that owns the resource, one Allow is enough. A user
of another tenant needs an Allow from both tenants.
"""

from __future__ import annotations

from buckets.configuration.access import ENFORCED
from buckets.configuration.acl import ALL_USERS, AUTHENTICATED_USERS, BUCKET_OWNER, Acl
from buckets.configuration.mfa_delete import MfaDelete
from buckets.values import BucketView
from objects.access import tables
from objects.access.ownership import foreign_owner
from objects.access.request import AccessRequest
from objects.access.segment_containers import inherited_denial
from objects.metadata.found import Found
from objstore_core.tenants.policy.parser import ARN_PREFIX
from objstore_core.tenants.policy.statements import EVERYONE, NOT_ALLOWED, Decision, Policy
from objstore_core.tenants.principal import SYSTEM, Caller

ROOT = Decision(True, "The caller is the root user of the owning tenant.", "owner")
BY_SYSTEM = Decision(True, "The system is not restricted.", "owner")
SUSPENDED = Decision(False, "The credential, its user or its tenant is disabled.", "credential")
CLOSED = Decision(False, "The bucket's tenant is suspended.", "credential")
IN_CONFLICT = Decision(False, "The bucket is closed until a conflict is reviewed.", "credential")
OUT_OF_SCOPE = Decision(False, "The token's scope does not include it.", "token_scope")
OUT_OF_SESSION = Decision(False, "The session policy does not allow it.", "session_policy")
OUT_OF_KEY = Decision(False, "The service account's policy does not allow it.", "session_policy")
NOT_DELEGATED = Decision(False, "The user's own policy must allow access to another tenant.")
OWNER_ONLY = Decision(False, "Only the bucket's tenant can read or change its policy.")
RESTRICTED = Decision(False, "RestrictPublicBuckets limits a public policy to the bucket's tenant.")
NEEDS_MFA = Decision(
    False,
    "The bucket has MFA Delete, so this needs a code from an authenticator that was set up before"
    " that was turned on.",
    "credential",
)

_MFA_ACTIONS = {"s3:DeleteObjectVersion", "s3:PutBucketVersioning"}
# A tenant's root keeps these whatever the policy says, so that it can repair a lock-out.
_POLICY_ACTIONS = {"s3:GetBucketPolicy", "s3:PutBucketPolicy", "s3:DeleteBucketPolicy"}
_BUCKET_PERMISSIONS = {
    "s3:ListBucket": "READ",
    "s3:ListBucketVersions": "READ",
    "s3:ListBucketMultipartUploads": "READ",
    "s3:PutObject": "WRITE",
    "s3:DeleteObject": "WRITE",
    "s3:GetBucketAcl": "READ_ACP",
    "s3:PutBucketAcl": "WRITE_ACP",
}
_OBJECT_PERMISSIONS = {
    "s3:GetObject": "READ",
    "s3:GetObjectVersion": "READ",
    "s3:GetObjectAttributes": "READ",
    "s3:GetObjectVersionAttributes": "READ",
    "s3:GetObjectAcl": "READ_ACP",
    "s3:GetObjectVersionAcl": "READ_ACP",
    "s3:PutObjectAcl": "WRITE_ACP",
    "s3:PutObjectVersionAcl": "WRITE_ACP",
}


def evaluate(request: AccessRequest) -> Decision:
    """The decision, with the statement or grant that made it."""
    caller, bucket = request.caller, request.bucket
    if caller is SYSTEM:
        return BY_SYSTEM
    if bucket is not None and bucket.plan.has_conflict and not _is_operators_setting(request):
        return IN_CONFLICT
    if caller is not None and caller.table is not None:
        return tables.decide_in_scope(evaluate, request, *caller.table)
    if bucket is not None and bucket.plan.is_warehouse and tables.changes_catalog(request):
        return tables.RESERVED
    if bucket is not None and bucket.suspended and not _is_operators_setting(request):
        return CLOSED
    identity = _by_identity(request)
    if bucket is None or identity.is_explicit_deny:
        return identity
    if bucket.plan.has_mfa_delete and _lacks_mfa(request, bucket):
        return NEEDS_MFA
    is_member = caller is not None and caller.tenant_id == bucket.tenant_id
    if request.action in _POLICY_ACTIONS and (identity is ROOT or not is_member):
        return identity if is_member else OWNER_ONLY
    policy = _by_bucket_policy(request, bucket, is_member, identity)
    if policy.is_explicit_deny:
        return policy
    parent = bucket.manifest_bucket
    if parent is not None and (denial := inherited_denial(request, parent)) is not None:
        return denial
    is_owner = is_member
    version = request.version if request.action in _OBJECT_PERMISSIONS else None
    if version is not None and (owner := foreign_owner(bucket, version)):
        is_owner = caller is not None and caller.tenant_id == owner
        policy = NOT_ALLOWED  # a bucket's tenant cannot share what it does not own
    elif bucket.configuration.container_acl is not None and not policy.allowed:
        policy = _by_container_acl(request, bucket) or policy
    if is_owner and identity.allowed:
        return identity
    granted = policy if policy.allowed else _by_acl(request, bucket, is_owner) or policy
    if granted.allowed and caller is not None and not is_owner and not identity.allowed:
        return NOT_DELEGATED
    return granted


def allows_everything(found: Found) -> bool:
    """Whether `evaluate` would allow any action on what was found, so that none needs asking."""
    return found.caller is not None and found.caller.is_unrestricted and _is_left_to_caller(found)


def always_allows(found: Found, action: str, key: str) -> bool:
    """True only if `evaluate` allows this on an object, whatever the condition keys' values."""
    caller, bucket = found.caller, found.bucket
    if caller is None or bucket is None or bucket.manifest_bucket is not None:
        return False
    return (
        caller.has_full_policy
        and _is_left_to_caller(found)
        and caller.policy.always_allows(action, f"{ARN_PREFIX}{bucket.name}/{key}")
    )


def _is_left_to_caller(found: Found) -> bool:
    """The caller's tenant owns what was found, and the bucket denies it nothing."""
    caller, bucket, version = found.caller, found.bucket, found.version
    if caller is None or bucket is None or bucket.plan.restricts_root:
        return False
    is_member = caller.tenant_id.int == bucket.tenant_id.int
    return is_member and (version is None or not version.extra.get("owner_id"))


def _lacks_mfa(request: AccessRequest, bucket: BucketView) -> bool:
    setting, device = bucket.configuration.get(MfaDelete), request.mfa_device
    if setting is None or request.is_preliminary or request.action not in _MFA_ACTIONS:
        return False
    return device is None or device > setting.last_device


def _is_operators_setting(request: AccessRequest) -> bool:
    """An operator manages the settings of a suspended tenant's buckets, but not their objects."""
    return request.by_operator and request.operation is not None and request.operation.is_setting


def _by_identity(request: AccessRequest) -> Decision:
    caller = request.caller
    if caller is None:
        return NOT_ALLOWED
    if not caller.enabled or (caller.suspended and not _is_operators_setting(request)):
        return SUSPENDED
    if caller.scope and not caller.scope.decide(request.action, request.resource).allowed:
        return OUT_OF_SCOPE
    if caller.key_policy is not None and not _decide(caller.key_policy, request).allowed:
        return OUT_OF_KEY
    limit = caller.session.policy if caller.session else None
    if limit is not None and not _decide(limit, request).allowed:
        return OUT_OF_SESSION
    return ROOT if caller.is_root else _decide(caller.policy, request)


def _decide(policy: Policy, request: AccessRequest) -> Decision:
    decision = policy.decide(request.action, request.resource, request.values)
    if request.bucket_name is None and not decision.is_explicit_deny:
        # Policies written for S3 name all buckets either way.
        other = policy.decide(request.action, "arn:aws:s3:::*", request.values)
        return other if other.is_explicit_deny or not decision.allowed else decision
    return decision


def _by_bucket_policy(
    request: AccessRequest, bucket: BucketView, is_member: bool, identity: Decision
) -> Decision:
    policy, caller = bucket.configuration.policy, request.caller
    if policy is None:
        return NOT_ALLOWED
    resource, context = request.resource, request.values
    for statement in policy.statements_for(request.action):
        allows = statement.decision.allowed
        if allows and is_member and identity.allowed:
            break
        if allows and not is_member and _is_restricted(bucket, policy, caller):
            return RESTRICTED
        names: tuple[str, ...] = (EVERYONE,)
        if caller is not None:
            # Naming a whole tenant neither grants to its own users nor exempts them from a Deny.
            is_personal = (allows and is_member) or statement.not_principal
            names = caller.own_names if is_personal and not caller.is_root else caller.names
        if statement.applies(resource, context, names):
            return statement.decision
    return NOT_ALLOWED


def _is_restricted(bucket: BucketView, policy: Policy, caller: Caller | None) -> bool:
    """Whatever lets an anonymous request in is public, however the policy words it."""
    is_public = policy.is_public or caller is None
    return is_public and bucket.configuration.public_access.restrict_public_buckets


def _by_container_acl(request: AccessRequest, bucket: BucketView) -> Decision | None:
    configuration, caller = bucket.configuration, request.caller
    acl, action = configuration.container_acl, request.action
    if acl is None or configuration.ownership == ENFORCED:
        return None
    if action in ("s3:PutObject", "s3:DeleteObject"):
        header, grantees = "X-Container-Write", acl.write
    elif action in ("s3:GetObject", "s3:ListBucket"):
        header, grantees = "X-Container-Read", acl.read
    else:
        return None
    is_public = (
        not configuration.ignores_referrers
        and (action != "s3:ListBucket" or grantees.allows_public_listing)
        and grantees.admits_referrer(request.client.headers.get("referer", ""))
    )
    if is_public or (caller is not None and grantees.names(caller)):
        return Decision(True, f"The container's {header} allows it.", "bucket_acl")
    return None


def _by_acl(request: AccessRequest, bucket: BucketView, is_owner: bool) -> Decision | None:
    configuration, caller, version = bucket.configuration, request.caller, request.version
    action = "s3:PutObject" if request.is_creating else request.action
    if configuration.ownership == ENFORCED:
        return None
    if action in _BUCKET_PERMISSIONS:
        kind, acl, permission = "bucket", configuration.acl, _BUCKET_PERMISSIONS[action]
    elif action in _OBJECT_PERMISSIONS and version is not None:
        kind, acl, permission = "object", Acl.loads(version.acl), _OBJECT_PERMISSIONS[action]
    else:
        return None
    grantees: list[str] = []
    if not configuration.public_access.ignore_public_acls:
        grantees += [ALL_USERS, AUTHENTICATED_USERS] if caller else [ALL_USERS]
    if caller is not None and not is_owner:
        grantees.append(caller.canonical_id)
        if caller.tenant_id == bucket.tenant_id:
            grantees.append(BUCKET_OWNER)
    grant = acl.find(grantees, permission)
    if grant is None:
        return None
    reason = f"The {kind} ACL grants {grant.permission} to {grant.grantee}."
    return Decision(True, reason, f"{kind}_acl", grant._asdict())
