"""Two journals share grants that the database missed, and one of them has revoked those since."""

import json
from datetime import timedelta

import pytest
from django.contrib.auth.models import Group, Permission, User

from buckets import conflicts, control
from buckets.models import TempUrlKey
from objects.engine.amending import amend
from objstore_core.base import clock
from objstore_core.django_helpers import statements
from objstore_core.django_helpers.sealed_columns import sealed_column
from objstore_core.tenants import accounts, credentials
from objstore_core.tenants.iam.external import IdentityMapping, IdentitySource
from objstore_core.tenants.iam.models import IamGroup, IamRole, Membership, OidcProvider
from objstore_core.tenants.models import AccessKey, AccountUser, ApiToken, Tenant
from tests.objstore_site.recovery.procedure.test_closing import MARKS, create
from tests.objstore_site.recovery.procedure.test_merging import (
    HOLD,
    change,
    new_key,
    tenant_without_keys,
)
from tests.objstore_site.recovery.procedure.test_repeated import (
    AWAY,
    another_history,
    make_journal_newer,
)
from tests.support.journals import begin, copy_changes

ALLOW = {"Effect": "Allow", "Principal": "*", "Action": "s3:*", "Resource": "*"}
DENY = ALLOW | {"Effect": "Deny", "Action": "s3:DeleteObject"}
POLICY = json.dumps({"Statement": [ALLOW, DENY]})
BLOCKED = f"""
SELECT name FROM (SELECT name, inline_policies FROM account_user
    UNION ALL SELECT name, inline_policies FROM iam_group
    UNION ALL SELECT name, inline_policies FROM iam_role) one
 WHERE inline_policies ? '{conflicts.BLOCKING_POLICY}' ORDER BY 1
"""
EVERY_ORDER = pytest.mark.parametrize(
    ("revokes_first", "is_in_snapshot"),
    [(True, False), (True, True), (False, False), (False, True)],
)


def merge_both(source, copy, revoke, revokes_first, is_in_snapshot, *, grant=lambda: None):
    """One history revokes, and the other makes the grants of its own. Returns the conflicts."""

    def revoke_and_hide():
        revoke()
        if is_in_snapshot:
            statements.changed("DELETE FROM journal_state")
            begin()

    first, second = (revoke_and_hide, grant) if revokes_first else (grant, revoke_and_hide)
    copy_changes()
    statements.rows("SELECT history_compare('[]')")
    with another_history(source):
        first()
        make_journal_newer(copy)
        assert not copy.recover(without=AWAY).closed
    make_journal_newer(copy)
    second()
    return "\n".join(copy.recover(without=AWAY).merged.conflicts)


def own_bucket():
    control.put_document(create("acme", "own"), "policy", POLICY)


@EVERY_ORDER
def test_a_bucket_with_a_revoked_grant_is_closed(source, copy, revokes_first, is_in_snapshot):
    tenant_without_keys()
    public, edited, untouched = (create("acme", name) for name in ("public", "edited", "untouched"))
    control.put_document(edited, "policy", "{}")
    objects = {column: source.bucket("") for column in ("acl", "tags", "deleted")}
    for column in ("acl", "tags"):
        source.do(objects[column], "put", "key", b"1")
    copy.fork(recovered=True)
    deleted = create("acme", "deleted")
    for bucket in (public, edited, untouched, deleted):
        control.put_document(bucket, "policy", POLICY)
    source.do(objects["deleted"], "put", "key", b"1")
    for name in ("acl", "deleted"):
        change(source, objects[name], "key", {"acl": "public-read"})
    change(source, objects["tags"], "key", {"tags": {"expires": "yes"}})

    def revoke():
        control.delete_document(public, "policy")
        control.put_document(edited, "policy", "{}")
        control.delete(deleted)
        change(source, objects["acl"], "key", {"acl": None})
        change(source, objects["tags"], "key", {"tags": {}})
        source.do(objects["deleted"], "delete", "key")

    said = merge_both(source, copy, revoke, revokes_first, is_in_snapshot, grant=own_bucket)

    closed = {"public", "deleted", objects["acl"].bucket, objects["tags"].bucket}
    closed |= set() if revokes_first else {"edited"}
    closed |= {objects["deleted"].bucket} if is_in_snapshot or not revokes_first else set()
    assert set(dict(copy.sql(MARKS))) == closed
    assert "The policy of the bucket public needs a review" in said
    policies = "SELECT body FROM bucket_document WHERE kind = 'policy' AND bucket_id = %s"
    assert copy.sql(policies, public) == [(POLICY,)]  # with its denial

    with copy.in_copy():
        for name in closed:
            conflicts.reopen(name, is_tenant=False, actor="test")
    make_journal_newer(copy)
    assert not copy.recover().closed  # the same journal again


@EVERY_ORDER
def test_an_identity_with_a_revoked_right_is_blocked(source, copy, revokes_first, is_in_snapshot):
    tenant_without_keys()
    tenant = Tenant.objects.get(name="acme")
    accounts.create_user("acme", "member", ["read"])
    accounts.create_user("acme", "writer", ["read"])
    AccessKey.objects.all().delete()
    staff = IamGroup.objects.create(tenant=tenant, name="staff")
    IamRole.objects.create(tenant=tenant, name="web", trust_policy='{"Federated": "issuer"}')
    copy.fork(recovered=True)
    key = new_key()
    Membership.objects.create(group=staff, user=AccountUser.objects.get(name="member"))
    writer = AccountUser.objects.filter(name="writer")
    writer.update(inline_policies={"all": POLICY})
    for name in ("deleted", "untouched"):
        IamRole.objects.create(tenant=tenant, name=name, trust_policy="{}")
    OidcProvider.objects.create(tenant=tenant, name="issuer", url="https://issuer")

    def revoke():
        credentials.delete(key)
        writer.update(inline_policies={})
        for rows in (Membership.objects, OidcProvider.objects):
            rows.all().delete()
        IamRole.objects.get(name="deleted").delete()

    def grant():
        IamRole.objects.create(tenant=tenant, name="own", trust_policy="{}")
        credentials.issue_key(accounts.find_user("acme"), key_id="own-key")

    said = merge_both(source, copy, revoke, revokes_first, is_in_snapshot, grant=grant)

    blocked = ["deleted", "member", "web"] * is_in_snapshot + ["writer"] * (not revokes_first)
    assert copy.column(BLOCKED) == blocked
    assert copy.column("SELECT id FROM access_key WHERE enabled") == ["own-key"]
    assert len(copy.sql("TABLE iam_membership")) == is_in_snapshot
    assert ("membership of member in staff" in said) == is_in_snapshot
    with copy.in_copy():
        assert bool(conflicts.current()) == bool(blocked)


@EVERY_ORDER
def test_a_revoked_right_to_the_whole_store_stays_off(source, copy, revokes_first, is_in_snapshot):
    tenant_without_keys()
    tenant = Tenant.objects.get(name="acme")
    helper, admins = User.objects.create(username="helper"), Group.objects.create(name="admins")
    for name in ("promoted", "untouched"):
        User.objects.create(username=name)
    directory = IdentitySource.objects.create(name="directory", kind="ldap", secret=b"x")
    group = IamGroup.objects.create(tenant=tenant, name="mapped")
    IdentityMapping.objects.create(source=directory, kind="group", group=group, role="none")
    copy.fork(recovered=True)
    User.objects.create(username="deleted")
    User.objects.filter(username="promoted").update(is_superuser=True)
    IdentityMapping.objects.update(role="operator")
    helper.groups.add(admins)
    permission = Permission.objects.get(codename="change_user")
    helper.user_permissions.add(permission)
    admins.permissions.add(permission)
    with copy.in_copy():
        User.objects.create(username="with the same id")

    def revoke():
        User.objects.get(username="deleted").delete()
        User.objects.filter(username="promoted").update(is_superuser=False)
        IdentityMapping.objects.update(role="none")
        for rows in (helper.groups, helper.user_permissions, admins.permissions):
            rows.clear()

    said = merge_both(source, copy, revoke, revokes_first, is_in_snapshot)

    active = copy.column("SELECT username FROM auth_user WHERE is_active ORDER BY 1")
    assert active == ["helper", "untouched", "with the same id"]
    assert copy.column("SELECT enabled FROM identity_source") == [False]
    for table in ("auth_user_groups", "auth_user_user_permissions", "auth_group_permissions"):
        assert not copy.sql(f"TABLE {table}")
    assert "The permission change_user of helper is removed" in said


@EVERY_ORDER
def test_a_lock_on_an_object_that_both_journals_have_stays(
    source, copy, revokes_first, is_in_snapshot
):
    tenant_without_keys()
    bucket = source.bucket("Enabled")
    copy.fork(recovered=True)
    source.do(bucket, "put", "key", b"1")
    until = clock.now().replace(microsecond=0) + timedelta(days=1)

    def lock():
        retention = {"lock_mode": "COMPLIANCE", "lock_until": until.isoformat()}
        change(source, bucket, "key", HOLD | retention)

    merge_both(source, copy, lock, revokes_first, is_in_snapshot)

    assert copy.sql("SELECT lock_hold, lock_mode, lock_until FROM version") == [
        (True, "COMPLIANCE", until)
    ]
    assert not copy.sql(MARKS)


@pytest.mark.parametrize("is_replaced", [False, True])
def test_only_another_plaintext_makes_a_secret_doubtful(source, copy, is_replaced):
    tenant_without_keys()
    key = new_key()
    copy.fork(recovered=True)

    def seal(secret):
        sealed = sealed_column(AccessKey, "secret").seal(secret, key)
        AccessKey.objects.filter(id=key).update(secret=sealed)

    seal(b"shared")
    secret = b"replaced" if is_replaced else b"shared"

    merge_both(source, copy, lambda: seal(secret), revokes_first=False, is_in_snapshot=True)

    assert copy.column("SELECT enabled FROM access_key") == [not is_replaced]


@pytest.mark.parametrize("changed", [{"is_active": False}, {"last_login": "2027-01-01T00:00Z"}])
def test_a_shared_login_is_disabled_by_either_history_but_not_by_its_use(source, copy, changed):
    tenant_without_keys()
    copy.fork(recovered=True)
    User.objects.create(username="shared")

    merge_both(
        source,
        copy,
        lambda: User.objects.update(**changed),
        revokes_first=False,
        is_in_snapshot=False,
        grant=lambda: "last_login" in changed and User.objects.update(password="new"),
    )

    assert copy.column("SELECT is_active FROM auth_user") == ["last_login" in changed]


def test_a_policy_that_the_other_history_edited_much_later_is_still_doubtful(source, copy):
    tenant_without_keys()
    bucket = create("acme", "public")
    copy.fork(recovered=True)
    control.put_document(bucket, "policy", POLICY)

    merge_both(
        source,
        copy,
        lambda: control.delete_document(bucket, "policy"),
        revokes_first=True,
        is_in_snapshot=False,
        grant=lambda: statements.changed("UPDATE bucket_document SET changed = now() + '1 day'"),
    )

    assert list(dict(copy.sql(MARKS))) == ["public"]


@pytest.mark.parametrize("is_shared_with_database", [False, True])
def test_the_other_historys_retention_does_not_weaken_compliance(
    source, copy, is_shared_with_database
):
    tenant_without_keys()
    bucket = source.bucket("Enabled")
    until = clock.now().replace(microsecond=0) + timedelta(days=1)

    def retain(mode):
        found = source.do(bucket, "look", "key")
        retention = {"lock_mode": mode, "lock_until": until.isoformat()}
        source.run(amend(bucket.store, found, "key", retention, bypass_governance=True))

    if not is_shared_with_database:
        copy.fork(recovered=True)
    source.do(bucket, "put", "key", b"1")
    retain("GOVERNANCE")
    if is_shared_with_database:
        copy.fork(recovered=True)

    def extend():
        later = (until + timedelta(days=1)).isoformat()
        change(source, bucket, "key", {"lock_mode": "GOVERNANCE", "lock_until": later})

    merge_both(source, copy, lambda: retain("COMPLIANCE"), True, False, grant=extend)

    assert copy.sql("SELECT lock_mode, lock_until FROM version") == [
        ("COMPLIANCE", until + timedelta(days=1))
    ]


@pytest.mark.parametrize("revokes_first", [False, True])
def test_tokens_and_temporary_url_keys_that_a_snapshot_hides_stop_working(
    source, copy, revokes_first
):
    tenant_without_keys()
    user, key = accounts.find_user("acme"), new_key()
    sealed = sealed_column(TempUrlKey, "secret")
    copy.fork(recovered=True)
    ApiToken.objects.create(user=user, digest="d", role="tenant_user", scopes=[], buckets=[])
    for slot in (1, 2):
        one = TempUrlKey(tenant=user.tenant, slot=slot, access_key_id=key, user_id=user.id)
        one.secret = sealed.seal(b"secret", one.id)
        one.save()

    def revoke():
        ApiToken.objects.all().delete()
        TempUrlKey.objects.filter(slot=1).delete()
        TempUrlKey.objects.update(secret=sealed.seal(b"secret", one.id))  # as in a rotation

    said = merge_both(source, copy, revoke, revokes_first, is_in_snapshot=True)

    assert copy.column("SELECT revoked FROM api_token") == [True]
    assert copy.column("SELECT slot FROM temp_url_key") == [2]
    assert "The temporary URL key of acme is removed" in said
