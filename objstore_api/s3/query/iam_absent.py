"""The actions of IAM on what does not exist here, which tools call before they delete an entity."""

from __future__ import annotations

from functools import partial

from objstore_api.s3.query.shapes import Action
from objstore_api.s3.query.wire import Parameters, Result
from objstore_core.base.errors import NoSuchEntity
from objstore_core.tenants.iam import entities, keys
from objstore_core.tenants.iam.actors import Actor
from objstore_core.tenants.iam.models import IamRole

# The element that holds each operation's list.
_OF_USER = {
    "ListMFADevices": "MFADevices",
    "ListServiceSpecificCredentials": "ServiceSpecificCredentials",
    "ListSigningCertificates": "Certificates",
    "ListSSHPublicKeys": "SSHPublicKeys",
}
_OF_ACCOUNT = {
    "ListAccountAliases": "AccountAliases",
    "ListInstanceProfiles": "InstanceProfiles",
    "ListSAMLProviders": "SAMLProviderList",
    "ListServerCertificates": "ServerCertificateMetadataList",
    "ListVirtualMFADevices": "VirtualMFADevices",
}


def list_of_user(operation: str, actor: Actor, given: Parameters) -> Result:
    keys.find_user(actor, given.get("UserName"), operation)
    return _empty(_OF_USER[operation])


def list_of_account(operation: str, actor: Actor, given: Parameters) -> Result:
    entities.find_account(actor, operation)
    return _empty(_OF_ACCOUNT[operation])


def list_instance_profiles_for_role(actor: Actor, given: Parameters) -> Result:
    entities.find(actor, IamRole, given["RoleName"], "ListInstanceProfilesForRole")
    return _empty("InstanceProfiles")


def login_profile(operation: str, actor: Actor, given: Parameters) -> Result:
    user = keys.find_user(actor, given.get("UserName"), operation)
    raise NoSuchEntity(f"The user {user.name} has no login profile.")


def _empty(element: str) -> Result:
    return {element: [], "IsTruncated": False}


ACTIONS: dict[str, Action] = {
    **{name: partial(list_of_user, name) for name in _OF_USER},
    **{name: partial(list_of_account, name) for name in _OF_ACCOUNT},
    **{name: partial(login_profile, name) for name in ("GetLoginProfile", "DeleteLoginProfile")},
    "ListInstanceProfilesForRole": list_instance_profiles_for_role,
}
