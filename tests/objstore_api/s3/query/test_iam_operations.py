"""Every operation of IAM and STS: the actions that it needs, its resource and its condition keys.

The expectations are written from AWS's Service Authorization Reference and each request's
parameters, not read from the table under test.
"""

import pytest
from botocore import xform_name
from botocore.exceptions import ClientError

from objstore_api.s3.query.api import ACTIONS
from objstore_core.base.names import random_hex
from objstore_core.tenants.iam.operations import OPERATIONS
from tests.support.in_process.aws import Aws, allow, document, error_of, trust

READ_ONLY = "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"
TEXT = document(allow("s3:GetObject"))
PROVIDER = "OpenIDConnectProvider"
OLD_TAGS, NEW_TAGS = [{"Key": "team", "Value": "red"}], [{"Key": "cost", "Value": "low"}]
KEYS = [
    "aws:ResourceTag/Team",
    "iam:ResourceTag/Team",
    "aws:ResourceTag/Cost",
    "aws:RequestTag/Cost",
    "aws:TagKeys",
    "iam:PolicyARN",
    "iam:PermissionsBoundary",
    "sts:ExternalId",
    "sts:RoleSessionName",
    "sts:SourceIdentity",
    "sts:TransitiveTagKeys",
    "sts:DurationSeconds",
]
# The keys that each kind of existing resource has.
RESOURCE_KEYS = {
    "User": {"aws:ResourceTag/Team": "red", "iam:ResourceTag/Team": "red"},
    "Role": {"aws:ResourceTag/Team": "red", "iam:ResourceTag/Team": "red"},
    "Policy": {"aws:ResourceTag/Team": "red"},
    PROVIDER: {"aws:ResourceTag/Team": "red"},
    "Group": {},
}
NEW_TAG_KEYS = {"aws:RequestTag/Cost": "low", "aws:TagKeys": "cost"}

INLINE, KEY = {"PolicyName": "inline"}, {"AccessKeyId": "OS" + "A" * 18}
# For operations on an existing entity: its kind, and the parameters besides its name.
ON_ENTITY = {
    "GetLoginProfile": ("User", {}),
    "DeleteLoginProfile": ("User", {}),
    "ListMFADevices": ("User", {}),
    "ListSSHPublicKeys": ("User", {}),
    "ListSigningCertificates": ("User", {}),
    "ListServiceSpecificCredentials": ("User", {}),
    "ListGroupsForUser": ("User", {}),
    "UpdateUser": ("User", {}),
    "CreateAccessKey": ("User", {}),
    "ListAccessKeys": ("User", {}),
    "UpdateAccessKey": ("User", KEY | {"Status": "Active"}),
    "DeleteAccessKey": ("User", KEY),
    "UpdateGroup": ("Group", {}),
    "AddUserToGroup": ("Group", {"UserName": "nobody"}),
    "RemoveUserFromGroup": ("Group", {"UserName": "nobody"}),
    "UpdateRole": ("Role", {"Description": "new"}),
    "UpdateRoleDescription": ("Role", {"Description": "new"}),
    "UpdateAssumeRolePolicy": ("Role", {"PolicyDocument": trust(["*"])}),
    "ListInstanceProfilesForRole": ("Role", {}),
    "ListEntitiesForPolicy": ("Policy", {}),
    "ListPolicyVersions": ("Policy", {}),
    "CreatePolicyVersion": ("Policy", {"PolicyDocument": TEXT}),
    "GetPolicyVersion": ("Policy", {"VersionId": "v1"}),
    "SetDefaultPolicyVersion": ("Policy", {"VersionId": "v1"}),
    "DeletePolicyVersion": ("Policy", {"VersionId": "v2"}),
    f"AddClientIDTo{PROVIDER}": (PROVIDER, {"ClientID": "app"}),
    f"RemoveClientIDFrom{PROVIDER}": (PROVIDER, {"ClientID": "app"}),
    f"Update{PROVIDER}Thumbprint": (PROVIDER, {"ThumbprintList": ["a" * 40]}),
}
for kind in RESOURCE_KEYS:
    ON_ENTITY |= {f"Get{kind}": (kind, {}), f"Delete{kind}": (kind, {})}
for kind in ("User", "Role", "Policy", PROVIDER):
    ON_ENTITY[f"Tag{kind}"] = (kind, {"Tags": NEW_TAGS})
    ON_ENTITY[f"Untag{kind}"] = (kind, {"TagKeys": ["cost"]})
    ON_ENTITY[f"List{kind}Tags"] = (kind, {})
for kind in ("User", "Group", "Role"):
    ON_ENTITY[f"Put{kind}Policy"] = (kind, INLINE | {"PolicyDocument": TEXT})
    ON_ENTITY[f"Get{kind}Policy"] = ON_ENTITY[f"Delete{kind}Policy"] = (kind, INLINE)
    ON_ENTITY[f"List{kind}Policies"] = ON_ENTITY[f"ListAttached{kind}Policies"] = (kind, {})
    for verb in ("Attach", "Detach"):
        ON_ENTITY[f"{verb}{kind}Policy"] = (kind, {"PolicyArn": READ_ONLY})
ON_ACCOUNT = [
    "GetAccountSummary",
    "ListUsers",
    "ListGroups",
    "ListRoles",
    "ListPolicies",
    "ListOpenIDConnectProviders",
    "ListSAMLProviders",
    "ListAccountAliases",
    "ListInstanceProfiles",
    "ListServerCertificates",
    "ListVirtualMFADevices",
]


class Account:
    """A tenant's root, and a user whose policy each check replaces."""

    def __init__(self, api):
        self.id, self.root = api.tenant.account_id, Aws.of(api)
        self.user = self.root.new_user("caller")

    def new(self, kind):
        """The parameters that create an entity, and its ARN."""
        name, prefix = random_hex(12), f"arn:aws:iam::{self.id}"
        if kind == PROVIDER:
            return {"Url": f"https://{name}.test"}, f"{prefix}:oidc-provider/{name}.test"
        more = {
            "Role": {"AssumeRolePolicyDocument": trust(self.id, "sts:*")},
            "Policy": {"PolicyDocument": TEXT},
        }
        parameters = {f"{kind}Name": name, "Path": "/unit/", **more.get(kind, {})}
        return parameters, f"{prefix}:{kind.lower()}/unit/{name}"

    def create(self, kind):
        """The parameter that names a new entity, and its ARN."""
        parameters, arn = self.new(kind)
        tags = {} if kind == "Group" else {"Tags": OLD_TAGS}
        getattr(self.root.iam, xform_name(f"Create{kind}"))(**parameters, **tags)
        if kind in ("Policy", PROVIDER):
            return {f"{kind}Arn": arn}, arn
        return {f"{kind}Name": parameters[f"{kind}Name"].upper()}, arn

    def may(self, operation, parameters, *statements):
        self.root.iam.put_user_policy(
            UserName="caller", PolicyName="own", PolicyDocument=document(*statements)
        )
        client = self.user.sts if operation in ACTIONS["sts"] else self.user.iam
        try:
            getattr(client, xform_name(operation))(**parameters)
        except ClientError as error:
            if error.response["Error"]["Code"] not in ("AccessDenied", "NoSuchEntity"):
                raise
            return error.response["Error"]["Code"] == "NoSuchEntity"
        return True

    def check(self, operation, parameters, actions, resource, values):
        """Each action is needed, and together they suffice with exactly these keys."""
        for action in actions:
            others = {"Effect": "Allow", "NotAction": action, "Resource": "*"}
            assert not self.may(operation, parameters, others), action
        condition = exactly(values | {"aws:ResourceAccount": self.id})
        assert self.may(operation, parameters, allow(actions, resource, Condition=condition))


def exactly(values):
    absent = {key: "true" for key in KEYS if key not in values}
    return {"StringEquals": values, "ForAllValues:StringEquals": values, "Null": absent}


@pytest.fixture(scope="module")
def account(site):
    return Account(site.new_tenant())


def test_the_table_the_api_and_these_tests_have_the_same_operations():
    served = {*ACTIONS["iam"], *ACTIONS["sts"], "AssumeRoleWithWebIdentity"}
    tested = {*ON_ENTITY, *ON_ACCOUNT, *(f"Create{kind}" for kind in RESOURCE_KEYS)}
    only_in_rest = {"CreateLoginProfile", "UpdateLoginProfile", "SimulatePrincipalPolicy"}

    assert served == OPERATIONS.keys() - only_in_rest
    assert tested == ACTIONS["iam"].keys()


@pytest.mark.parametrize("operation", ON_ENTITY)
def test_an_operation_on_an_entity(account, operation):
    kind, parameters = ON_ENTITY[operation]
    name, arn = account.create(kind)
    values = dict(RESOURCE_KEYS[kind])
    if "Tags" in parameters:
        values |= NEW_TAG_KEYS
    if "TagKeys" in parameters:
        values["aws:TagKeys"] = "cost"
    if "PolicyArn" in parameters:
        values["iam:PolicyARN"] = READ_ONLY

    account.check(operation, name | parameters, [f"iam:{operation}"], arn, values)


@pytest.mark.parametrize("operation", ON_ACCOUNT)
def test_an_operation_on_the_account(account, operation):
    account.check(operation, {}, [f"iam:{operation}"], "*", {})


@pytest.mark.parametrize("kind", RESOURCE_KEYS)
def test_creating_needs_the_tag_action_only_with_tags(account, kind):
    operation = f"Create{kind}"
    parameters, arn = account.new(kind)
    account.check(operation, parameters, [f"iam:{operation}"], arn, {})
    if kind != "Group":
        parameters, arn = account.new(kind)
        actions = [f"iam:{operation}", f"iam:Tag{kind}"]
        account.check(operation, parameters | {"Tags": NEW_TAGS}, actions, arn, NEW_TAG_KEYS)


@pytest.mark.parametrize("kind", ["User", "Group"])
def test_moving_needs_the_permission_on_both_arns(account, kind):
    name, old = account.create(kind)
    operation, new = f"Update{kind}", old.replace("/unit/", "/moved/")
    parameters = name | {"NewPath": "/moved/"}
    for arn in (old, new):
        assert not account.may(operation, parameters, allow(f"iam:{operation}", arn))
    account.check(operation, parameters, [f"iam:{operation}"], [old, new], RESOURCE_KEYS[kind])


def test_assuming_a_role(account):
    _, arn = account.create("Role")
    plain = {"RoleArn": arn, "RoleSessionName": "work", "DurationSeconds": 900}
    values = RESOURCE_KEYS["Role"] | {"sts:RoleSessionName": "work"}
    account.check("AssumeRole", plain, ["sts:AssumeRole"], arn, values)

    more = {"Tags": NEW_TAGS, "TransitiveTagKeys": ["COST"], "SourceIdentity": "desk"}
    values |= NEW_TAG_KEYS | {"sts:TransitiveTagKeys": "cost", "sts:SourceIdentity": "desk"}
    values["sts:ExternalId"] = "agreed"
    actions = ["sts:AssumeRole", "sts:TagSession", "sts:SetSourceIdentity"]
    account.check("AssumeRole", plain | more | {"ExternalId": "agreed"}, actions, arn, values)


@pytest.mark.parametrize("operation", ["GetCallerIdentity", "GetSessionToken"])
def test_some_operations_need_no_permission(account, operation):
    assert account.may(operation, {}, allow("*") | {"Effect": "Deny"})


def test_a_protected_tag_cannot_be_changed_under_another_spelling(account):
    name, _ = account.create("User")
    condition = {"ForAnyValue:StringEquals": {"aws:TagKeys": "team"}}
    policy = allow("iam:*"), allow("iam:*", Condition=condition) | {"Effect": "Deny"}
    changed = [{"Key": "Team", "Value": "blue"}]

    assert not account.may("TagUser", name | {"Tags": changed}, *policy)
    assert not account.may("UntagUser", name | {"TagKeys": ["TEAM"]}, *policy)
    iam = account.root.iam
    assert error_of(iam.tag_user, **name, Tags=changed + OLD_TAGS) == "ValidationError"
    iam.tag_user(**name, Tags=changed)
    assert iam.list_user_tags(**name)["Tags"] == changed
    iam.untag_user(**name, TagKeys=["TEAM"])
    assert iam.list_user_tags(**name)["Tags"] == []


def test_a_policy_is_tagged_only_under_its_own_arn(account):
    _, arn = account.create("Policy")
    for wrong, code in ((arn.replace("/unit/", "/"), "NoSuchEntity"), (READ_ONLY, "AccessDenied")):
        assert error_of(account.root.iam.tag_policy, PolicyArn=wrong, Tags=NEW_TAGS) == code


def test_what_a_user_cannot_have_is_listed_as_empty(account):
    iam, (name, _) = account.root.iam, account.create("User")

    assert iam.list_ssh_public_keys(**name)["SSHPublicKeys"] == []
    assert iam.list_mfa_devices(**name)["MFADevices"] == []
    assert iam.list_signing_certificates(**name)["Certificates"] == []
    assert iam.list_service_specific_credentials(**name)["ServiceSpecificCredentials"] == []
    assert iam.list_virtual_mfa_devices(AssignmentStatus="Assigned")["VirtualMFADevices"] == []
    assert error_of(iam.delete_login_profile, **name) == "NoSuchEntity"
    assert error_of(iam.list_ssh_public_keys, UserName="nobody") == "NoSuchEntity"
