"""The actions of STS."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from objstore_api.s3.query.shapes import Action
from objstore_api.s3.query.wire import Parameters, Result
from objstore_core.base.errors import ValidationError
from objstore_core.tenants.iam import sessions
from objstore_core.tenants.iam.actors import Actor
from objstore_core.tenants.iam.operations import Keys
from objstore_core.tenants.iam.session_tags import SessionTags

# MinIO's users give tools that demand an ARN one such as `arn:xxx:xxx:xxx:xxxx`. Any other wrong
# ARN stays an error, so that a typing mistake does not yield the caller's own permissions.
_NO_ROLE = re.compile(r"(arn(:x+)+)?")
# What MinIO derives from an issuer's client id. The token's audience says the same.
_MINIO_ROLE = "arn:minio:iam:"
LDAP_IDENTITY = "AssumeRoleWithLDAPIdentity"
CLIENT_GRANTS = "AssumeRoleWithClientGrants"
_ROLE_ONLY = ("Tags", "TransitiveTagKeys", "SourceIdentity", "ExternalId", "PolicyArns")


def get_caller_identity(actor: Actor, given: Parameters) -> Result:
    caller = actor.caller
    assert caller is not None
    (user_id,) = caller.condition_keys["aws:userid"]
    return {"Arn": caller.arn, "UserId": user_id, "Account": caller.account_id}


def get_session_token(actor: Actor, given: Parameters) -> Result:
    return render(sessions.get_session_token(actor, given.integer("DurationSeconds")))


def assume_role(actor: Actor, given: Parameters) -> Result:
    if _NO_ROLE.fullmatch(given.get("RoleArn", "")):
        return _assume_without_role(actor, given)
    transitive = given.members("TransitiveTagKeys")
    tags = SessionTags(given.tags(), transitive, given.get("SourceIdentity"))
    return render(sessions.assume_role(actor, _role_request(given), tags, given.get("ExternalId")))


def assume_role_with_web_identity(
    claims: Mapping[str, Any], given: Parameters, keys: Keys
) -> Result:
    if given.tags() or given.members("TransitiveTagKeys") or "SourceIdentity" in given:
        raise ValidationError("A web identity's tags and source identity come from its token.")
    issued = sessions.assume_role_with_web_identity(claims, _role_request(given), keys)
    return render(issued) | {
        "SubjectFromWebIdentityToken": claims["sub"],
        "Provider": claims["iss"],
        "Audience": issued.session.audience,
    }


def names_role(given: Parameters) -> bool:
    """Whether a log-in asks for an IAM role, rather than for the person's own rights."""
    arn = given.get("RoleArn", "")
    return not (_NO_ROLE.fullmatch(arn) or arn.startswith(_MINIO_ROLE))


def require_no_role(given: Parameters) -> None:
    """Refuse the parameters that only the session of a role can honour."""
    if names_role(given):
        raise ValidationError("This action takes no RoleArn. Call AssumeRole with its credentials.")
    for name, value in given.items():
        if value and (parameter := name.partition(".")[0]) in _ROLE_ONLY:
            raise ValidationError(f"{parameter} needs the RoleArn of a role.")


def _assume_without_role(actor: Actor, given: Parameters) -> Result:
    require_no_role(given)
    duration_s = given.integer("DurationSeconds")
    return render(sessions.assume_without_role(actor, duration_s, given.get("Policy")))


def _role_request(given: Parameters) -> sessions.RoleRequest:
    return sessions.RoleRequest(
        arn=given["RoleArn"],
        session_name=given["RoleSessionName"],
        duration_s=given.integer("DurationSeconds"),
        policy=given.get("Policy"),
        policy_arns=given.members("PolicyArns", ".arn"),
    )


def render(issued: sessions.Credentials) -> dict[str, Any]:
    session = issued.session
    assumed = {"Arn": session.arn, "AssumedRoleId": f"{session.role_id}:{session.name}"}
    return {
        "Credentials": {
            "AccessKeyId": session.id,
            "SecretAccessKey": issued.secret,
            "SessionToken": issued.token,
            "Expiration": session.expires_at,
        },
        "AssumedRoleUser": assumed if session.role_id else None,
        "SourceIdentity": issued.source_identity,
    }


ACTIONS: dict[str, Action] = {
    "AssumeRole": assume_role,
    "GetCallerIdentity": get_caller_identity,
    "GetSessionToken": get_session_token,
}
