"""Bucket policies and trust policies stay bound to the principals that they named when saved."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from django.db import connection, transaction

from buckets import control
from buckets.configuration.access import BucketPolicy
from objstore_core.tenants import accounts
from objstore_core.tenants.policy.parser import MAX_POLICY_BYTES
from tests.support.in_process.aws import Aws, allow, document, error_of, trust
from tests.support.in_process.site import Api
from tests.support.nodes import wait_until


@pytest.fixture
def root(api):
    return Aws.of(api)


def listing(bucket, principal, effect="Allow", element="Principal"):
    statement = allow("s3:ListBucket", f"arn:aws:s3:::{bucket}", **{element: {"AWS": principal}})
    return statement | {"Effect": effect}


def share(owner, bucket, *statements):
    owner.s3.put_bucket_policy(Bucket=bucket, Policy=document(*statements))


def named(owner, bucket):
    policy = json.loads(owner.s3.get_bucket_policy(Bucket=bucket)["Policy"])
    return policy["Statement"][0]["Principal"]["AWS"]


def user_path(api, name):
    return f"users/{api.tenant.users.get(name=name).pk}"


@pytest.mark.parametrize("how", ["rename", "move", "rest"])
def test_a_deny_follows_a_user(api, root, bucket, how):
    ann = root.new_user("ann", allow("s3:*"))
    share(root, bucket, listing(bucket, ann.arn, "Deny"))
    assert ann.listing(bucket) == "AccessDenied"

    if how == "rest":
        api.patch(user_path(api, "ann"), {"path": "/sales/"}, expect=200)
    else:
        change = {"NewUserName": "anna"} if how == "rename" else {"NewPath": "/sales/"}
        root.iam.update_user(UserName="ann", **change)

    assert ann.listing(bucket) == "AccessDenied"
    assert named(root, bucket) == ann.sts.get_caller_identity()["Arn"] != ann.arn


@pytest.mark.parametrize("spelling", ["account id", "tenant name", "escapes"])
def test_another_tenants_grants_follow_a_user_and_not_its_name(other, root, bucket, spelling):
    guests, rights = Aws.of(other), allow(["s3:*", "sts:*"])
    ann, anne = guests.new_user("ann", rights), guests.new_user("anne", rights)
    name = ann.arn
    if spelling == "tenant name":
        name = name.replace(other.tenant.account_id, other.tenant.name)
    texts = document(listing(bucket, [name, anne.arn])), trust(name)
    if spelling == "escapes":
        texts = [text.replace("/ann", "\\/\\u0061nn") for text in texts]
    root.s3.put_bucket_policy(Bucket=bucket, Policy=texts[0])
    role = root.new_role("shared", texts[1])
    assert ann.listing(bucket) == "OK"

    guests.iam.update_user(UserName="ann", NewUserName="bea")
    newcomer = guests.new_user("ann", rights)

    assert [one.listing(bucket) for one in (ann, anne, newcomer)] == ["OK", "OK", "AccessDenied"]
    assert ann.assume(role).credentials
    assert error_of(newcomer.assume, arn=role) == "AccessDenied"


def test_an_exemption_follows_a_moved_role(api, root, bucket):
    arn = root.new_role("r", trust(api.tenant.account_id), allow("s3:*"))
    session = root.assume(arn)
    share(root, bucket, listing(bucket, arn, "Deny", "NotPrincipal"))

    api.patch(
        f"iam/roles/{api.get('iam/roles').json()['results'][0]['id']}", {"path": "/a/"}, expect=200
    )

    assert session.listing(bucket) == "OK"


def test_a_user_who_is_created_again_keeps_denials_and_loses_grants(api, root, bucket):
    arn, closed = root.new_user("ann").arn, api.new_bucket()
    share(root, bucket, listing(bucket, arn))
    share(root, closed, listing(closed, arn, "Deny"), listing(closed, "*"))
    role = root.new_role("r", trust(arn))

    api.delete(user_path(api, "ann"), expect=204)
    newcomer = root.new_user("ann")

    assert newcomer.listing(bucket) == newcomer.listing(closed) == "AccessDenied"
    assert error_of(newcomer.assume, arn=role) == "AccessDenied"
    assert named(root, bucket) == f"{arn}:deleted"
    share(root, bucket, listing(bucket, [f"{arn}:deleted", arn]))
    assert newcomer.listing(bucket) == "OK"


def test_a_role_that_is_created_again_loses_grants(api, root, bucket):
    trusting = trust(api.tenant.account_id)
    arn = root.new_role("r", trusting)
    share(root, bucket, listing(bucket, [arn, root.assume(arn).sts.get_caller_identity()["Arn"]]))

    root.iam.delete_role(RoleName="r")

    assert root.assume(root.new_role("r", trusting)).listing(bucket) == "AccessDenied"


def test_a_tenant_that_takes_a_deleted_ones_name_gains_nothing(site, other, operator, root, bucket):
    name = other.tenant.name
    share(root, bucket, listing(bucket, f"arn:aws:iam::{name}:root"))
    assert Aws.of(other).listing(bucket) == "OK"

    operator.delete(f"tenants/{name}", expect=204)
    accounts.create_tenant(name)

    assert Aws.of(Api(site, accounts.find_user(name))).listing(bucket) == "AccessDenied"


def test_a_principal_that_names_nobody_is_refused(api, root, bucket):
    ann, prefix = root.new_user("ann"), f"arn:aws:iam::{api.tenant.account_id}"
    root.new_role("r", trust(ann.arn))
    for name in (
        f"{prefix}:user/anne",
        f"{prefix}:user/ANN",
        f"{prefix}:user/sales/ann",
        f"{prefix}:user/root",
        f"{prefix}:user/\0",
        f"{prefix}:role/ann",
        f"{prefix}:assumed-role/r/work",
        f"arn:aws:sts::{api.tenant.account_id}:assumed-role/missing/work",
        "arn:aws:iam::nowhere:user/ann",
        "arn:aws:iam::000000000000:root",
        "000000000000:root",
        "0" * 64,
    ):
        text, trusting = document(listing(bucket, name, "Deny")), trust([ann.arn, name])
        assert error_of(root.s3.put_bucket_policy, Bucket=bucket, Policy=text) == "MalformedPolicy"
        api.put(f"buckets/{bucket}/policy", json.loads(text), expect=400)
        for call, parameters in (
            (root.new_role, {"name": "new", "trust_policy": trusting}),
            (root.iam.update_assume_role_policy, {"RoleName": "r", "PolicyDocument": trusting}),
        ):
            assert error_of(call, **parameters) == "MalformedPolicyDocument", name
    assert error_of(root.s3.get_bucket_policy, Bucket=bucket) == "NoSuchBucketPolicy"


def test_a_policy_that_a_move_makes_too_long_keeps_working(root, bucket):
    ann = root.new_user("ann", allow("s3:*"))
    share(root, bucket, listing(bucket, [ann.arn] * 100, "Deny"))
    role = root.new_role("r", trust([ann.arn] * 100))

    root.iam.update_user(UserName="ann", NewPath=f"/{'p' * 500}/")

    assert len(root.s3.get_bucket_policy(Bucket=bucket)["Policy"]) > MAX_POLICY_BYTES
    assert (ann.listing(bucket), root.listing(bucket)) == ("AccessDenied", "OK")
    assert ann.assume(role).credentials


def test_a_user_cannot_move_to_a_path_that_no_policy_can_name(root, bucket):
    ann = root.new_user("ann")
    share(root, bucket, listing(bucket, ann.arn))

    assert error_of(root.iam.update_user, UserName="ann", NewPath="/*/") == "ValidationError"
    assert ann.listing(bucket) == "OK"


def test_an_imported_policy_may_name_strangers_and_can_be_edited(root, bucket):
    stranger = listing(bucket, "arn:aws:iam::000000000000:user/ann")
    policy = BucketPolicy.loads(document(stranger), bucket)
    control.configure(control.get(bucket).id, policy, is_imported=True)
    bob = root.new_user("bob")

    share(root, bucket, stranger, listing(bucket, bob.arn))

    assert bob.listing(bucket) == "OK"


def test_a_rename_waits_for_a_policy_that_is_being_saved(root, bucket):
    ann = root.new_user("ann", allow("s3:*"))
    policy = BucketPolicy.loads(document(listing(bucket, ann.arn, "Deny")), bucket)

    def is_waiting():
        with connection.cursor() as cursor:
            cursor.execute(
                "SELECT FROM pg_locks"
                " WHERE NOT granted AND pg_backend_pid() = ANY(pg_blocking_pids(pid))"
            )
            return cursor.rowcount > 0

    with ThreadPoolExecutor(1) as thread:
        with transaction.atomic():
            control.configure(control.get(bucket).id, policy)
            rename = thread.submit(root.iam.update_user, UserName="ann", NewUserName="bea")
            wait_until(is_waiting)
        rename.result()

    assert ann.listing(bucket) == "AccessDenied"
