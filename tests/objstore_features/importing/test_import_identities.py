"""Importing identities from the file of `mc admin cluster iam export`."""

import base64
import json
from types import SimpleNamespace

import pytest
from django.contrib.auth.models import User
from django.test import Client

from objstore_core.base.errors import AccessDenied, InvalidArgument, InvalidRequest
from objstore_core.base.names import random_hex
from objstore_core.tenants import credentials
from objstore_core.tenants.iam.actors import Actor
from objstore_core.tenants.minio import groups, policies, users
from objstore_core.tenants.models import AccessKey, AccountUser, Audit, ConsoleAccount
from objstore_core.tenants.roles import Identity
from objstore_features.importing import iam_export, identity_sources
from objstore_features.namespace import importing, membership
from objstore_features.replication.models import Import, ImportedIdentity, Remote
from tests.support.iam_exports import EMPTY, FILES, archive, policy

SECRET = "a-secret-of-minio"


class Source:
    """A MinIO's identities: a user who may do all but delete, and its service account."""

    def __init__(self, tenant):
        self.tenant, self.actor = tenant, Actor(tenant, "test")
        self.app, self.account = f"app-{random_hex(8)}", f"svc-{random_hex(8)}"
        self.remote = Remote.objects.create(
            name=self.app, access_key="minio-root", secret=b"", is_objstore=False
        )
        self.files = {
            "policies": {"all": policy(), "keep": policy("Deny", "s3:DeleteObject")},
            "users": {self.app: {"secretKey": SECRET, "status": "enabled"}},
            "groups": {"team": {"status": "enabled", "members": [self.app]}},
            "svcaccts": {self.account: {"parent": self.app, "secretKey": SECRET, "status": "on"}},
            "user_mappings": {self.app: {"policy": "all"}},
            "group_mappings": {"team": {"policy": "keep"}},
        }

    def bring(self, mode="copy"):
        """The findings that fail an import, as one text."""
        self.run = Import.objects.create(
            remote=self.remote, tenant=self.tenant, buckets=[], mode=mode
        )
        identity_sources.choose(self.run, iam_export.parse(archive(self.files)))
        found = self.run.identities["report"]["findings"]
        return "\n".join(one["detail"] for one in found if one["problem"] == "identity")

    def user(self):
        return users.describe(self.actor, self.app)


@pytest.fixture
def source(api):
    return Source(api.tenant)


def secret_of(key):
    served = credentials.present(credentials.find_key(key).user, key)
    return served and served.secret_key


def test_a_dry_run_changes_nothing_and_a_run_records_no_secret(source):
    counts = {"policies": 2, "groups": 1, "users": 1, "service_accounts": 1}
    assert (source.bring("dry_run"), source.run.identities["counts"]) == ("", counts)
    assert not AccessKey.objects.filter(pk__in=[source.app, source.account]).exists()
    assert groups.listing(source.actor) == []

    assert (source.bring(), source.run.identities["counts"]) == ("", counts)

    assert (source.user().policies, source.user().groups) == (["all"], ["team"])
    assert secret_of(source.app) == secret_of(source.account) == SECRET
    for model in (Import, ImportedIdentity, Audit):
        assert SECRET not in str(list(model.objects.values()))


def test_later_runs_carry_the_changes_of_the_source_and_keep_those_made_here(source):
    source.bring()
    credentials.disable(source.account)
    source.files["users"][source.app]["secretKey"] = "another-secret"
    source.files["user_mappings"][source.app]["policy"] = "keep"
    source.files["groups"], source.files["group_mappings"] = {}, {}
    del source.files["policies"]["all"]
    assert source.bring() == ""
    assert (secret_of(source.app), secret_of(source.account)) == ("another-secret", None)
    assert (source.user().policies, groups.listing(source.actor)) == (["keep"], [])

    source.files |= {"users": {}, "svcaccts": {}, "user_mappings": {}}
    assert source.bring() == ""
    assert not AccessKey.objects.filter(pk__in=[source.app, source.account]).exists()


def test_a_user_of_the_same_name_gets_no_rights_and_no_keys(source):
    users.put(source.actor, source.app, "the-secret-here")
    assert "exists here" in source.bring()
    assert (source.user().policies, source.user().groups) == ([], [])
    assert secret_of(source.app) == "the-secret-here"
    assert not AccessKey.objects.filter(pk=source.account).exists()


def test_a_user_who_was_kept_is_not_reported_as_disabled(source):
    users.put(source.actor, source.app, "the-secret-here")
    groups.add_members(source.actor, "team", [])
    assert "disabled" not in source.bring()
    assert source.user().enabled


def test_a_key_of_another_tenant_is_left_alone(source, other):
    credentials.issue_key(other.user, key_id=source.app, secret="the-secret-here")
    assert "already an access key" in source.bring()
    assert not AccountUser.objects.filter(name=source.app).exists()
    assert secret_of(source.app) == "the-secret-here"


@pytest.mark.parametrize("cause", ["policy name", "group name", "disabled group", "invalid"])
def test_a_user_who_would_lose_a_restriction_gets_no_rights(source, cause):
    if cause == "policy name":
        policies.put(source.actor, "keep", json.dumps(policy()))
    elif cause == "invalid":
        source.bring()
        source.files["policies"]["keep"] = policy("Deny", "s3:NoSuchAction")
    else:
        groups.add_members(source.actor, "team", [])
    if cause == "disabled group":
        source.files["groups"]["team"]["status"], source.files["group_mappings"] = "disabled", {}
    assert "has no rights" in source.bring()
    assert (source.user().enabled, source.user().policies, source.user().groups) == (False, [], [])


def test_a_built_in_policy_that_is_held_here_is_not_replaced(source):
    users.put(source.actor, local := f"own-{random_hex(8)}", SECRET)
    policies.attach(source.actor, local, ["readonly"], is_group=False)
    source.files["policies"]["readonly"] = policy()
    assert "built-in" in source.bring()
    assert "s3:*" not in policies.describe(source.actor, "readonly").document


def test_only_the_service_accounts_of_minios_root_become_root_keys(source):
    accounts = source.files["svcaccts"]
    for name, more in {
        "root": {"parent": "minio-root"},
        "orphan": {"parent": "deleted"},
        "ldap": {"parent": "minio-root", "claims": {"ldapUser": "uid=ann"}},
    }.items():
        accounts[f"{source.app}-{name}"] = accounts[source.account] | more
    source.files["stsuser_mappings"] = {"uid=ann": {"policy": "all"}}
    assert len(source.bring().splitlines()) == 3
    made = AccessKey.objects.filter(pk__startswith=f"{source.app}-")
    assert [(key.id, key.user.is_root) for key in made] == [(f"{source.app}-root", True)]


def test_a_service_account_whose_new_policy_is_invalid_is_disabled(source):
    source.bring()
    source.files["svcaccts"][source.account]["sessionPolicy"] = policy(action="s3:NoSuchAction")
    assert "not imported" in source.bring()
    assert secret_of(source.account) is None


@pytest.mark.parametrize(
    "content",
    [
        b"not a zip",
        archive({name: {} for name in FILES[:-1]}),
        archive(EMPTY | {"users": {"ann": SECRET}}),
        archive(EMPTY | {"users": [SECRET]}),
        archive(EMPTY | {"policies": {"large": {"Id": "x" * 2000}}}),
    ],
    ids=range(5),
)
def test_a_bad_file_is_refused_without_quoting_it(content, monkeypatch):
    monkeypatch.setattr(iam_export, "MAX_UNPACKED_BYTES", 1000)
    with pytest.raises(InvalidArgument) as refusal:
        iam_export.parse(content)
    assert SECRET not in refusal.value.message


def test_rest_refuses_a_bad_file(operator, source):
    for text in ("%", base64.b64encode(b"not a zip").decode()):
        operator.post("imports", {"remote": source.app, "identities_file": text}, expect=400)


def test_another_cell_than_the_directory_refuses_identities(monkeypatch):
    here = SimpleNamespace(is_directory=False, directory="east")
    monkeypatch.setattr(membership, "load", lambda: here)
    with pytest.raises(InvalidRequest, match="directory cell east"):
        importing.start("old", [], None, "test", identities=True)


def logged_in(name, password=SECRET):
    client = Client()
    client.post("/ui/login/", {"username": name, "password": password})
    return client


def is_in(client):
    return client.get("/ui/account/").status_code == 200


def test_a_log_in_follows_the_users_key(source):
    source.bring()
    first = logged_in(source.app)
    assert is_in(first)
    assert not is_in(logged_in(source.account))
    own = {"password": SECRET, "new": "a long passphrase", "again": "a long passphrase"}
    assert first.post("/ui/account/", own).status_code == 403

    users.put(source.actor, source.app, "another-secret")
    old, new = logged_in(source.app), logged_in(source.app, "another-secret")
    assert [is_in(one) for one in (first, old, new)] == [False, False, True]
    credentials.disable(source.app)
    assert not is_in(new)

    users.remove(source.actor, source.app)
    assert not User.objects.filter(username=source.app).exists()


def test_the_role_of_a_log_in_follows_the_users_policies(source):
    def role_with(*statements):
        source.files["policies"]["all"] = {"Version": "2012-10-17", "Statement": statements}
        assert source.bring() == ""
        return Identity.of_login(User.objects.get(username=source.app)).role

    admin = {"Effect": "Allow", "Action": ["admin:*"]}
    outside = {"NotIpAddress": {"aws:SourceIp": ["192.0.2.0/24"]}}
    assert role_with(admin) == "tenant_admin"
    assert role_with(admin | {"Action": ["admin:ListUsers"]}) == "tenant_user"
    assert role_with(admin | {"Condition": outside}) == "tenant_user"
    assert role_with(admin, {"Effect": "Deny", "Action": ["admin:DeleteUser"]}) == "tenant_user"
    with pytest.raises(AccessDenied):
        role_with(admin, {"Effect": "Deny", "Action": ["admin:CreateServiceAccount"]})


def test_a_secret_opens_no_role_that_was_granted_here(source):
    source.bring()
    session = logged_in(source.app)
    ConsoleAccount.objects.filter(login__username=source.app).update(role="operator")
    assert (is_in(session), is_in(logged_in(source.app))) == (False, False)


def test_a_log_in_is_neither_taken_over_nor_brought_back(source):
    logins = User.objects.filter(username=User.objects.create_user(source.app).username)
    assert "log-in of this name exists" in source.bring()
    assert not is_in(logged_in(source.app))
    for is_created in (True, False):
        logins.delete()
        assert (source.bring(), logins.exists()) == ("", is_created)
