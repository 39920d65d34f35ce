"""A Deny in a user's own policies refuses the equivalent management operation in REST."""

import json

import pytest

from objstore_core.base.names import random_hex
from objstore_core.tenants import accounts
from objstore_core.tenants.iam.models import IamSession
from objstore_core.tenants.models import AccountUser, Audit
from tests.support.in_process.aws import Aws, allow, document, trust
from tests.support.in_process.logins import logged_in

READ_ONLY = "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"
POLICY, OTHER_POLICY = (json.loads(document(allow(f"s3:{verb}*"))) for verb in ("Get", "Put"))
TRUST = json.loads(trust("*"))
PASSWORD = "a long and unusual phrase"
PROVIDER = "OpenIDConnectProvider"
HOLDING = {"inline_policies": {"own": POLICY}, "attached_policies": [READ_ONLY]}
TAGS = {"tags": {"team": "red"}}
ROUTES = {
    "User": "users",
    "Group": "iam/groups",
    "Role": "iam/roles",
    "Policy": "iam/policies",
    PROVIDER: "iam/providers",
    "key": "access-keys",
    "token": "tokens",
    "account": "console-accounts",
}

# The kind of item, the method, the path after the item's, the body, and the IAM operations.
ON_ITEM = [
    ("key", "GET", "", None, "ListAccessKeys"),
    ("key", "PATCH", "", {"enabled": False}, "UpdateAccessKey"),
    ("key", "DELETE", "", None, "DeleteAccessKey"),
    ("key", "POST", "/rotate", {}, "CreateAccessKey UpdateAccessKey"),
    ("key", "GET", "/limits", None, "ListAccessKeys"),
    ("key", "PATCH", "/limits", {"rate_limit": 5}, "UpdateAccessKey"),
    ("token", "GET", "", None, "ListAccessKeys"),
    ("token", "DELETE", "", None, "DeleteAccessKey"),
    ("account", "GET", "", None, "GetLoginProfile"),
    ("account", "PATCH", "", {"role": "tenant_admin"}, "UpdateLoginProfile"),
    ("account", "PATCH", "", {"password": PASSWORD}, "UpdateLoginProfile CreateAccessKey"),
    ("account", "DELETE", "", None, "DeleteLoginProfile"),
    ("User", "PATCH", "", {"allow": ["read"]}, "PutUserPolicy"),
    ("User", "PATCH", "", {"suspended": True}, "UpdateUser"),
    ("Group", "PATCH", "", {"members": []}, "RemoveUserFromGroup"),
    ("Group", "PATCH", "", {"members": ["spare"]}, "AddUserToGroup"),
    ("Group", "DELETE", "", None, "RemoveUserFromGroup"),
    ("Role", "PATCH", "", {"description": "new"}, "UpdateRole UpdateRoleDescription"),
    ("Role", "PATCH", "", {"max_session_s": 7200}, "UpdateRole"),
    ("Role", "PATCH", "", {"trust_policy": json.loads(trust(["*"]))}, "UpdateAssumeRolePolicy"),
    ("Role", "DELETE", "/sessions", None, "PutRolePolicy"),
    ("Policy", "GET", "", None, "GetPolicyVersion ListPolicyVersions"),
    ("Policy", "PATCH", "", {"document": POLICY}, "CreatePolicyVersion"),
    ("Policy", "PATCH", "", {"description": "new"}, "CreatePolicyVersion"),
    ("Policy", "PATCH", "", {"default_version": "v1"}, "SetDefaultPolicyVersion"),
    ("Policy", "DELETE", "", None, "DeletePolicyVersion"),
    (PROVIDER, "PATCH", "", {"client_ids": []}, f"RemoveClientIDFrom{PROVIDER}"),
    (PROVIDER, "PATCH", "", {"client_ids": ["app", "new"]}, f"AddClientIDTo{PROVIDER}"),
]
for kind in ("User", "Group", "Role", "Policy", PROVIDER):
    ON_ITEM += [
        (kind, "GET", "", None, f"Get{kind}"),
        (kind, "PATCH", "", {}, f"Get{kind}"),
        (kind, "DELETE", "", None, f"Delete{kind}"),
    ]
for kind in ("User", "Role", "Policy", PROVIDER):
    ON_ITEM += [
        (kind, "GET", "", None, f"List{kind}Tags"),
        (kind, "PATCH", "", {"tags": {"cost": "low"}}, f"Tag{kind} Untag{kind}"),
    ]
for kind in ("User", "Group", "Role"):
    attached = [READ_ONLY.replace("ReadOnly", "Full")]
    ON_ITEM += [
        (kind, "GET", "", None, f"Get{kind}Policy List{kind}Policies ListAttached{kind}Policies"),
        (kind, "PATCH", "", {"path": "/moved/"}, f"Update{kind}"),
        (kind, "PATCH", "", {"inline_policies": {"own": OTHER_POLICY}}, f"Put{kind}Policy"),
        (kind, "PATCH", "", {"inline_policies": {}}, f"Delete{kind}Policy"),
        (kind, "PATCH", "", {"attached_policies": attached}, f"Attach{kind}Policy"),
        (kind, "PATCH", "", {"attached_policies": []}, f"Detach{kind}Policy"),
        (kind, "DELETE", "", None, f"Delete{kind}Policy Detach{kind}Policy"),
    ]
# The operations that list and that create the items of each kind.
ON_COLLECTION = {
    "User": ("ListUsers", "CreateUser PutUserPolicy"),
    "Group": ("ListGroups", "CreateGroup PutGroupPolicy AttachGroupPolicy AddUserToGroup"),
    "Role": ("ListRoles", "CreateRole TagRole PutRolePolicy AttachRolePolicy"),
    "Policy": ("ListPolicies", "CreatePolicy TagPolicy"),
    PROVIDER: (f"List{PROVIDER}s", f"Create{PROVIDER} Tag{PROVIDER}"),
    "key": ("ListAccessKeys", "CreateAccessKey"),
    "token": ("ListAccessKeys", "CreateAccessKey"),
    "account": ("GetLoginProfile", "CreateLoginProfile CreateAccessKey"),
}


def deny(action, resource="*", **more):
    return allow(action, resource, **more) | {"Effect": "Deny"}


def restrict(user, *statements):
    inline = {"own": document(*statements)} if statements else {}
    AccountUser.objects.filter(pk=user.user.pk).update(inline_policies=inline)


def new_body(api, kind):
    name = random_hex(12)
    if kind in ("Group", "key", "token", "account"):
        owner = api.post("users", {"name": random_hex(12)}, expect=201).json()["name"]
    else:
        owner = None
    return {
        "User": {"name": name, "allow": ["write"]},
        "Group": {"name": name, "members": [owner], **HOLDING},
        "Role": {"name": name, "trust_policy": TRUST, "description": "old", **HOLDING, **TAGS},
        "Policy": {"name": name, "document": POLICY, **TAGS},
        PROVIDER: {"url": f"https://{name}.test", "client_ids": ["app"], **TAGS},
        "key": {"user": owner},
        "token": {"user": owner, "name": name, "scopes": ["read"]},
        "account": {"user": owner, "username": name, "password": PASSWORD},
    }[kind]


def create(api, kind):
    """The path of a new item, and the ARN that operations on it name."""
    made = api.post(ROUTES[kind], new_body(api, kind), expect=201).json()
    path = f"{ROUTES[kind]}/{made.get('id') or made['access_key']}"
    if more := {"User": HOLDING | TAGS, "Policy": {"document": OTHER_POLICY}}.get(kind):
        api.patch(path, more, expect=200)
    return path, made.get("arn") or accounts.find_user(api.tenant.name, made["user"]).arn


@pytest.fixture
def admin(api):
    return api.new_user(role="tenant_admin")


def check(admin, operations, resource, method, path, body=None):
    """A Deny of each operation refuses it and changes nothing. Without one, no Allow is needed."""
    body = b"" if body is None else body
    for operation in operations.split():
        restrict(admin, deny(f"iam:{operation}", resource))
        entries = Audit.objects.count()
        assert f"iam:{operation}." in admin.request(method, path, body, expect=403).json()["detail"]
        assert Audit.objects.count() == entries
    restrict(admin, deny("iam:*", "arn:aws:iam::*:user/unrelated"), deny("s3:*"))
    assert admin.request(method, path, body).status_code in (200, 201, 204)


@pytest.mark.parametrize(("kind", "method", "suffix", "body", "operations"), ON_ITEM)
def test_an_operation_on_an_item(api, admin, kind, method, suffix, body, operations):
    api.post("users", {"name": "spare"}, expect=201)
    path, arn = create(api, kind)
    check(admin, operations, arn, method, path + suffix, body)


@pytest.mark.parametrize("kind", ON_COLLECTION)
def test_listing_and_creating(api, admin, kind):
    listing, creating = ON_COLLECTION[kind]
    check(admin, listing, "*", "GET", ROUTES[kind])
    check(admin, creating, "*", "POST", ROUTES[kind], new_body(api, kind))


def test_sessions_built_in_policies_and_explanations(api, admin):
    check(admin, "ListPolicies", "*", "GET", "iam/built-in-policies")
    asked = {"action": "s3:ListAllMyBuckets"}
    check(admin, "SimulatePrincipalPolicy", admin.user.arn, "POST", "explain", asked)
    _, role = create(api, "Role")
    session = Aws.of(api).assume(role).credentials["AccessKeyId"]
    check(admin, "PutRolePolicy", role, "DELETE", f"iam/sessions/{session}")
    session = Aws.of(api).sts.get_session_token()["Credentials"]["AccessKeyId"]
    check(admin, "UpdateAccessKey", api.user.arn, "DELETE", f"iam/sessions/{session}")
    assert not IamSession.objects.filter(user=api.user).exists()


def test_deleting_a_user_needs_what_removing_its_belongings_would(api, admin):
    user = api.new_user().user
    api.post("iam/groups", {"name": "staff", "members": [user.name]}, expect=201)
    api.post("console-accounts", new_body(api, "account") | {"user": user.name}, expect=201)
    operations = "DeleteAccessKey DeleteLoginProfile RemoveUserFromGroup"
    check(admin, operations, "*", "DELETE", f"users/{user.id}")


def test_a_groups_deny_stops_a_user_in_rest_and_in_the_dashboard(api):
    user = api.new_user(role="tenant_user")
    own = "arn:aws:iam::*:user/${aws:username}"
    inline = {"no-keys": json.loads(document(deny("iam:CreateAccessKey", own)))}
    group = {"name": "staff", "members": [user.user.name], "inline_policies": inline}
    api.post("iam/groups", group, expect=201)

    user.post("access-keys", {}, expect=403)
    user.post(f"access-keys/{user.signer.access_key}/rotate", {}, expect=403)
    page = logged_in(user).post("/ui/access/keys/new/", {"user": user.user.pk})
    assert "not authorized to perform iam:CreateAccessKey" in page.text
    assert len(user.get("access-keys", expect=200).json()["results"]) == 1


def test_the_root_users_credentials_are_no_way_around_a_deny(api, admin):
    root = api.user.name
    requests = [
        ("access-keys", {"user": root}),
        (f"access-keys/{api.signer.access_key}/rotate", {}),
        ("tokens", new_body(api, "token") | {"user": root}),
        ("console-accounts", new_body(api, "account") | {"user": root}),
    ]
    for path, body in requests:
        check(admin, "CreateAccessKey", admin.user.arn, "POST", path, body)


def test_a_deny_cannot_be_removed_by_the_request_that_it_refuses(admin):
    restrict(admin, deny("iam:AttachUserPolicy"))
    change = {"inline_policies": {}, "attached_policies": [READ_ONLY]}
    admin.patch(f"users/{admin.user.id}", change, expect=403)
    assert AccountUser.objects.get(pk=admin.user.pk).inline_policies


def test_a_listing_leaves_out_what_may_not_be_described(api, admin):
    hidden = api.new_user()
    restrict(admin, deny(["iam:GetUserPolicy", "iam:ListAccessKeys"], hidden.user.arn))
    for path, field in (("users", "name"), ("access-keys", "user"), ("tokens", "user")):
        names = {row[field] for row in admin.get(path, expect=200).json()["results"]}
        assert names == {api.user.name, admin.user.name}


@pytest.mark.parametrize(
    ("condition", "status"),
    [
        ({"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}}, 403),
        ({"NotIpAddress": {"aws:SourceIp": "127.0.0.0/8"}}, 200),
        ({"Bool": {"aws:SecureTransport": "false"}}, 403),
        ({"StringEquals": {"aws:ResourceTag/team": "red"}}, 403),
        ({"StringEquals": {"aws:RequestTag/cost": "low"}}, 403),
        ({"ForAnyValue:StringEquals": {"aws:TagKeys": "team"}}, 200),
    ],
)
def test_conditions_see_the_connection_and_the_tags_that_change(api, admin, condition, status):
    path, _ = create(api, "Role")
    restrict(admin, deny("iam:TagRole", Condition=condition))
    admin.patch(path, {"tags": {"team": "red", "cost": "low"}}, expect=status)


def test_a_move_is_denied_by_its_new_arn_too(api, admin):
    path, arn = create(api, "User")
    check(admin, "UpdateUser", arn.replace("user/", "user/a/"), "PATCH", path, {"path": "/a/"})


def test_a_deny_in_the_base_policy_counts_but_not_for_an_operator(api):
    for role, status in (("tenant_user", 403), ("tenant_admin", 403), ("operator", 201)):
        api.new_user(deny("*"), role=role).post("access-keys", {}, expect=status)
