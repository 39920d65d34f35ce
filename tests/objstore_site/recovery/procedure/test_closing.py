"""An automatic merge closes what has a real conflict, and nothing else."""

import json
from datetime import timedelta
from pathlib import Path

import pytest
from django.contrib.auth.models import User

from buckets import conflicts, control
from buckets.models import Bucket
from objstore_core.base import clock
from objstore_core.tenants import accounts, credentials
from objstore_core.tenants.iam.models import IamGroup, ManagedPolicy, ServiceAccount
from objstore_core.tenants.models import AccessKey, AccountUser, Tenant
from objstore_site.recovery import procedure, report
from tests.objstore_site.recovery.procedure.test_merging import change
from tests.support.rebuilding import take_snapshot

GOLDEN = Path(__file__).parents[3] / "golden" / "conflict-1.json"
MARKS = """
SELECT name, body FROM bucket b JOIN bucket_document ON b.id = bucket_id WHERE kind = 'conflict'
"""


def create(tenant, name):
    return control.create(accounts.find_tenant(tenant).id, name, region="r").id


def merge(copy):
    result = copy.recover(cause=procedure.AUTOMATIC)
    return "\n".join(report.lines(result)), dict(copy.sql(MARKS))


@pytest.mark.parametrize("recovered", [False, True])
def test_only_settings_that_differ_close_their_buckets(copy, recovered):
    accounts.create_tenant("acme")
    User.objects.create(username="ann")
    ids = {name: create("acme", name) for name in ("edited", "added", "same", "apart", "quota")}
    control.put_document(ids["edited"], "tagging", "old")
    copy.fork(recovered=recovered)

    def work(side, kind):
        for name, body in (("edited", side), ("added", side), ("same", "equal")):
            control.put_document(ids[name], "tagging", body)
        control.put_document(ids["apart"], kind, side)
        Bucket.objects.filter(name="quota").update(quota_bytes=len(side))
        Bucket.objects.update(policy_changed=clock.now())
        User.objects.update(last_login=clock.now())
        return create("acme", "twice")

    theirs = work("there", "cors")
    with copy.in_copy():
        work("here", "website")

    said, marks = merge(copy)

    assert set(marks) == {"edited", "added", "quota", "twice", f"twice-recovered-{theirs.hex[-8:]}"}
    assert "`objstore reconcile --reopen edited`" in said
    assert json.loads(marks["edited"]) == json.loads(GOLDEN.read_text())
    journaled = "SELECT count(*) FROM change WHERE body #>> '{row,kind}' = 'conflict'"
    assert copy.column(journaled) == [len(marks)]


@pytest.mark.parametrize("trimmed", [False, True])
def test_both_bodies_of_a_key_stay_but_an_overwritten_one_does_not_return(source, copy, trimmed):
    plain, calm, suspended = source.bucket(""), source.bucket(""), source.bucket("Suspended")
    for key in ("here", "there", "same", "untouched"):
        source.do(calm, "put", key, b"1")
    copy.fork(recovered=trimmed)
    for bucket, key in ((plain, "é" * 512), (suspended, "null"), (calm, "there"), (calm, "same")):
        source.do(bucket, "put", key, b"22")
    if trimmed:
        copy.sql("DELETE FROM change WHERE kind = 'put'")
        take_snapshot()
    for bucket, key in ((plain, "é" * 512), (suspended, "null"), (calm, "here"), (calm, "same")):
        with copy.in_copy(bucket) as own:
            source.do(own, "put", key, b"22" if key == "same" else b"333")

    _, marks = merge(copy)

    assert set(marks) == {plain.bucket, suspended.bucket}
    assert [(key.partition("-")[0], size) for key, size in copy.versions()] == [
        *(("here", 3), ("null", 3), ("null", 2), ("same", 2), ("there", 2), ("untouched", 1)),
        *(("é" * 502 + ".recovered", 2), ("é" * 512, 3)),
    ]
    assert copy.column("SELECT count(*) FROM extent JOIN segment s ON s.id = segment_id") == [8]


@pytest.mark.parametrize("cause", [procedure.AUTOMATIC, procedure.RECONCILE])
def test_tags_that_both_changed_close_a_bucket_unless_an_operator_merges(source, copy, cause):
    bucket = source.bucket("Enabled")
    source.do(bucket, "put", "key", b"1")
    copy.fork()
    change(source, bucket, "key", {"tags": {"by": "there"}})
    with copy.in_copy(bucket) as own:
        change(source, own, "key", {"tags": {"by": "here"}})

    copy.recover(cause=cause)

    assert len(copy.sql(MARKS)) == (cause == procedure.AUTOMATIC)


def test_a_clash_of_names_closes_only_its_tenant(copy):
    def rename(tenant, old, new):
        AccountUser.objects.filter(tenant__name=tenant, name=old).update(name=new)

    for tenant in ("theirs", "ours", "both", "mail", "calm"):
        accounts.create_tenant(tenant)
        accounts.create_user(tenant, "ann", ["write"])
        create(tenant, tenant)
    accounts.create_user("calm", "bob", ["write"])
    copy.fork()
    rename("theirs", "ann", "bob")
    for tenant in ("ours", "both"):
        accounts.create_user(tenant, "bob", ["write"])
    Tenant.objects.filter(name="mail").update(email="a@example.com")
    with copy.in_copy():
        rename("ours", "ann", "bob")
        for tenant in ("theirs", "both"):
            accounts.create_user(tenant, "bob", ["write"])
        Tenant.objects.filter(name="calm").update(email="a@example.com")
        for old, new in (("ann", "spare"), ("bob", "ann"), ("spare", "bob")):
            rename("calm", old, new)

    said, marks = merge(copy)

    assert set(marks) == {"theirs", "ours", "both", "mail"}
    assert "`objstore reconcile --reopen-tenant ours`" in said
    with copy.in_copy():
        assert AccountUser.objects.filter(name__startswith="bob-recovered-").count() == 2
        assert conflicts.reopen("ours", is_tenant=True, actor="test") == ["ours"]
        assert len(conflicts.current()) == 3


def test_an_operators_merge_keeps_both_bodies_and_closes_nothing(source, copy):
    bucket = source.bucket("")
    copy.fork()
    source.do(bucket, "put", "key", b"22")
    with copy.in_copy(bucket) as own:
        source.do(own, "put", "key", b"333")

    [conflict] = copy.recover().merged.conflicts

    ours, (kept, size) = copy.versions()
    assert (ours, size) == (("key", 3), 2)
    assert kept in conflict
    assert not copy.sql(MARKS)


@pytest.mark.parametrize("has_ancestor", [True, False])
def test_a_key_that_the_losing_side_ended_or_replaced_stops_working(copy, has_ancestor):
    accounts.create_tenant("acme")
    root, now = accounts.find_user("acme"), clock.now()
    ended, replaced, same = (credentials.issue_key(root).access_key for _ in range(3))
    copy.fork()

    def work(side, days):
        AccessKey.objects.filter(pk=ended).update(expires_at=now + timedelta(days=days))
        credentials.ensure(root, key_id=replaced, secret=side * 8)
        credentials.ensure(root, key_id=same, secret="equal" * 8)

    work("there", 0)
    with copy.in_copy():
        work("here", 30)
    if not has_ancestor:
        copy.sql("UPDATE change SET former = NULL")

    said, _ = merge(copy)

    assert copy.column("SELECT expires_at FROM access_key WHERE id = %s", ended) == [now]
    assert copy.column("SELECT id FROM access_key WHERE NOT enabled") == [replaced]
    assert f"{replaced} is disabled" in said


def test_identities_with_disputed_rights_are_denied_everything_until_the_review(copy):
    accounts.create_tenant("acme")
    for name in ("ann", "bob"):
        accounts.create_user("acme", name, ["write"])
    tenant = Tenant.objects.get(name="acme")
    shared = ManagedPolicy.objects.create(
        tenant=tenant, name="shared", versions={"v1": {}}, default_version="v1"
    )
    IamGroup.objects.create(tenant=tenant, name="staff", attached_policies=[shared.arn])
    copy.fork()

    def allow(action):
        policy = {"Statement": [{"Effect": "Allow", "Action": action, "Resource": "*"}]}
        AccountUser.objects.filter(tenant=tenant).exclude(name="bob").update(policy=policy)
        ManagedPolicy.objects.update(versions={"v1": {"document": json.dumps(policy)}})

    allow("s3:GetObject")
    with copy.in_copy():
        allow("s3:*")

    said, _ = merge(copy)

    assert "The user ann is denied everything" in said
    with copy.in_copy():
        [notice] = conflicts.current()
        assert "--reopen-tenant acme" in notice.fix
        assert conflicts.reopen("acme", is_tenant=True, actor="test") == ["user ann", "group staff"]
        assert not conflicts.current()


def test_a_disputed_secret_disables_the_roots_service_account_but_not_the_root_key(copy):
    root_key = accounts.create_tenant("default").access_key
    root = accounts.find_user("default")
    service = ServiceAccount.objects.create(key_id=credentials.issue_key(root).access_key).pk
    copy.fork()
    for key_id in (root_key, service):
        credentials.ensure(root, key_id=key_id, secret="there" * 8)
        with copy.in_copy():
            credentials.ensure(root, key_id=key_id, secret="here" * 8)

    merge(copy)

    assert copy.column("SELECT id FROM access_key WHERE NOT enabled") == [service]
