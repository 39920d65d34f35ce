"""Every kind of principal uses the same services, and is checked again when it commits."""

import pytest
from django.contrib.auth.models import User

from buckets import control
from buckets.configuration.tags import BucketTags
from objects import blocking
from objects.access.authorization import authorize
from objects.access.requester import Requester
from objects.engine import bucket_changes as buckets
from objects.models import Version
from objects.services.versions import write
from objects.values.client import ClientInfo
from objects.values.draft import Draft
from objstore_core.base.errors import AccessDenied, InvalidAccessKeyId, NoSuchBucket, StoreError
from objstore_core.base.io import bridge
from objstore_core.base.io.streams import Whole
from objstore_core.tenants import accounts, credentials
from objstore_core.tenants.models import AccountUser, ApiToken, ConsoleAccount
from objstore_core.tenants.principal import SYSTEM, console_credential, token_credential
from tests.support.namespace import store_in_memory


@pytest.fixture
def tenant(database, monkeypatch):
    made = accounts.create_tenant("team")
    control.create(
        made.tenant.id, "bucket", region="us-east-1", documents={"acl": "public-read-write"}
    )
    opening = store_in_memory()
    monkeypatch.setattr(blocking, "_stores", {})
    blocking.install(bridge.run(opening.__aenter__())[0])
    yield made
    bridge.run(opening.__aexit__(None, None, None))


def principal(kind, tenant):
    """A credential, and what revokes it."""
    root = AccountUser.objects.get(tenant__name="team")
    if kind == "key":
        return tenant.access_key, lambda: credentials.disable(tenant.access_key)
    if kind == "token":
        token = ApiToken.objects.create(user=root, role="tenant_user", scopes=["admin"])
        return token_credential(token.id, root.id), lambda: ApiToken.objects.update(revoked=True)
    if kind == "console":
        login = User.objects.create(username="login")
        ConsoleAccount.objects.create(login=login, user=root, role="tenant_admin")
        return console_credential(login.id, root.id), lambda: User.objects.update(is_active=False)
    return None, lambda: control.delete_document(control.get("bucket").id, "acl")


def begin_put(credential, key, draft=None):
    who = Requester(credential, ClientInfo())
    put = blocking.call(write.prepare, who, "bucket", key, draft or Draft())
    return lambda: bridge.run(put(Whole(b"bytes")))


@pytest.mark.parametrize("kind", ["key", "token", "console", "anonymous"])
def test_a_write_that_commits_after_a_revocation_is_refused(tenant, kind):
    credential, revoke = principal(kind, tenant)
    begin_put(credential, "before")()
    finish = begin_put(credential, "after")
    revoke()

    with pytest.raises((AccessDenied, InvalidAccessKeyId)):
        finish()
    assert [version.key for version in Version.objects.all()] == ["before"]


@pytest.mark.parametrize("kind", ["key", "token", "console"])
def test_so_is_a_change_of_configuration(tenant, kind):
    credential, revoke = principal(kind, tenant)
    who = Requester(credential, ClientInfo())
    found = blocking.call(authorize, who, "PutBucketTagging", "bucket")
    buckets.configure(found, BucketTags({"when": "before"}))
    revoke()

    with pytest.raises(InvalidAccessKeyId):
        buckets.configure(found, BucketTags({"when": "after"}))
    assert control.get("bucket").configuration.get(BucketTags).tags == {"when": "before"}


@pytest.mark.parametrize("kind", ["token", "console"])
def test_only_an_operator_can_act_as_another_user(tenant, kind):
    credential, _ = principal(kind, tenant)
    accounts.create_tenant("other")
    borrowed = f"{credential.rpartition(':')[0]}:{AccountUser.objects.get(tenant__name='other').id}"

    with pytest.raises(InvalidAccessKeyId):
        begin_put(borrowed, "key")
    for model in (ApiToken, ConsoleAccount):
        model.objects.update(role="operator")
    assert begin_put(borrowed, "key")().etag


@pytest.mark.parametrize("kind", ["token", "console", "superuser"])
def test_a_suspended_operator_cannot_act_as_another_user(tenant, kind):
    credential, _ = principal("token" if kind == "token" else "console", tenant)
    own = AccountUser.objects.create(tenant_id=tenant.tenant.id, name="operator", policy={})
    for model in (ApiToken, ConsoleAccount):
        model.objects.update(role="operator", user=own)
    User.objects.update(is_superuser=kind == "superuser")
    finish = begin_put(credential, "key")
    AccountUser.objects.filter(pk=own.pk).update(suspended=True)

    with pytest.raises(InvalidAccessKeyId):
        finish()
    with pytest.raises(InvalidAccessKeyId):
        begin_put(credential, "key")


def test_the_system_does_not_write_into_a_bucket_that_was_replaced(tenant):
    finish = begin_put(SYSTEM.key_id, "key")
    control.delete(control.get("bucket").id)
    control.create(tenant.tenant.id, "bucket", region="us-east-1")

    with pytest.raises(NoSuchBucket):
        finish()
    assert begin_put(SYSTEM.key_id, "key")().etag


def test_the_service_validates_what_any_api_gives_it(tenant):
    drafts = {
        "MetadataTooLarge": Draft(metadata={"a": "x" * 3000}),
        "InvalidArgument": Draft(metadata={"a": "line\r\nbreak"}),
        "InvalidTag": Draft(tags={"aws:reserved": ""}),
        "InvalidStorageClass": Draft(storage_class="COLD"),
    }
    for code, draft in drafts.items():
        with pytest.raises(StoreError, match=code):
            begin_put(SYSTEM.key_id, "key", draft)()
    assert not Version.objects.exists()
