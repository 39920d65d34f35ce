"""An older page neither brings back access nor hides a restriction, even from a warm cache."""

from contextlib import closing
from uuid import uuid4

import pytest
from django.contrib.auth.models import User
from django.db import InternalError
from django.test import Client

from buckets import containers
from objstore_core.django_helpers import statements
from objstore_core.tenants import tokens
from objstore_core.tenants.callers import load_caller
from objstore_core.tenants.iam.models import IamGroup, ManagedPolicy, Membership, ServiceAccount
from objstore_core.tenants.models import AccessKey, SecondFactor
from tests.support.house import House
from tests.support.older_pages import lost_writes, silently

DENY = '{"Statement": [{"Effect": "Deny", "Action": "*", "Resource": "*"}]}'


@pytest.fixture(scope="module")
def module_house(module_database):
    with closing(House()) as house:
        yield house


@pytest.fixture
def house(module_house):
    statements.rows("SELECT reset_digests()")
    return module_house


@pytest.fixture
def key(house):
    return AccessKey.objects.get(id=house.add_user(uuid4().hex).access_key)


@pytest.mark.parametrize("method", ["GET", "PUT"])
@pytest.mark.parametrize(
    "change",
    [
        "access_key SET enabled = false",
        "account_user SET suspended = true",
        "tenant SET suspended = true",
        "bucket SET name = name",
    ],
)
def test_a_cached_decision_is_not_used(house, change, method):
    request = (house.owner, method, f"/{house.target.bucket}/{house.target.key}")
    assert house.ask(*request).status == 200
    with lost_writes(change.split()[0]):
        statements.changed(f"UPDATE {change}")

    assert house.ask(*request).status == 500


def test_a_key_that_is_named_like_a_tenant_raises_no_alarm(house, key):
    AccessKey.objects.filter(id=key.id).update(id=str(key.user.tenant_id))

    assert house.ask(house.owner, "HEAD", f"/{house.target.bucket}").status == 200


@pytest.mark.parametrize(
    "table", ["iam_policy", "iam_group", "iam_membership", "iam_service_account"]
)
def test_a_lost_restriction_is_noticed(key, table):
    owned = {"tenant": key.user.tenant, "name": key.user.name}
    ManagedPolicy.objects.create(**owned, versions={"v1": {"document": DENY}})
    arn = f"arn:aws:iam::1:policy/{key.user.name.upper()}"
    group = IamGroup.objects.create(**owned, attached_policies=[arn])
    Membership.objects.create(user=key.user, group=group)
    ServiceAccount.objects.create(key=key)
    statements.rows("SELECT reset_digests()")  # as after an upgrade or a rebuild
    assert load_caller(key.id)

    with lost_writes(table):
        silently(f"DELETE FROM {table}")
        with pytest.raises(InternalError, match="outdated or missing"):
            load_caller(key.id)


def test_a_revoked_token_is_not_accepted(key):
    token, secret = tokens.issue(key.user, "test")
    with lost_writes("api_token"):
        statements.changed("UPDATE api_token SET revoked = true")

    with pytest.raises(InternalError, match="api_token"):
        tokens.find(secret)
    with pytest.raises(InternalError, match="api_token"):
        load_caller(f"token:{token.id}:{key.user.id}")


@pytest.mark.parametrize(
    ("table", "change"),
    [
        ("auth_user", lambda login: User.objects.update(password="changed")),
        ("django_session", lambda login: statements.changed("DELETE FROM django_session")),
        (
            "second_factor",
            lambda login: SecondFactor.objects.create(user=login, secret=b"", recovery_digests=[]),
        ),
    ],
)
def test_a_browser_does_not_get_back_in(house, table, change):
    login, browser = User.objects.create_superuser(table), Client(raise_request_exception=False)
    browser.force_login(login, "django.contrib.auth.backends.ModelBackend")
    assert browser.get("/api/v1/tenants").status_code == 200
    with lost_writes(table):
        change(login)

    assert browser.get("/api/v1/tenants").status_code == 500


def test_the_removal_of_a_hidden_key_for_temporary_urls_does_not_succeed(key):
    name, caller = next(iter(containers.TEMP_URL_KEYS)), load_caller(key.id)
    with lost_writes("temp_url_key"):
        containers.change_keys(caller.tenant_id, None, {name: "secret"}, caller)

    with pytest.raises(InternalError, match="temp_url_key"):
        containers.change_keys(caller.tenant_id, None, {name: ""}, caller)
