"""MinIO's admin API, through mc and minio-py."""

import json
import secrets
from urllib.parse import urlsplit

import boto3
import pytest
from botocore.exceptions import ClientError
from minio import MinioAdmin
from minio.credentials import StaticProvider
from minio.error import MinioAdminException

from tests.support.accounts import client_for, create_account

SECRET = "a-secret-key"


def unique(prefix):
    return f"{prefix}-{secrets.token_hex(4)}"


def policy(*actions, resource="*", effect="Allow"):
    statement = {"Effect": effect, "Action": actions, "Resource": [f"arn:aws:s3:::{resource}"]}
    return {"Version": "2012-10-17", "Statement": [statement]}


def admin_as(account, access_key, secret_key=SECRET, token=None):
    credentials = StaticProvider(access_key, secret_key, token)
    endpoint = urlsplit(account.endpoint).netloc
    return MinioAdmin(endpoint=endpoint, credentials=credentials, secure=False)


def aws(service, account, access_key, secret_key=SECRET, token=None):
    session = boto3.Session(access_key, secret_key, token, region_name="us-east-1")
    return session.client(service, endpoint_url=account.endpoint)


def keys_of(answer):
    return [
        answer["Credentials"][one] for one in ("AccessKeyId", "SecretAccessKey", "SessionToken")
    ]


def can_write(client, bucket, **more):
    try:
        client.put_object(Bucket=bucket, Key="k", Body=b"data", **more)
    except ClientError as error:
        if error.response["ResponseMetadata"]["HTTPStatusCode"] != 403:
            raise
        return False
    return True


def refused(code="AccessDenied"):
    return pytest.raises(MinioAdminException, match=code)


@pytest.fixture(scope="module")
def admin(account):
    return admin_as(account, account.access_key, account.secret_key)


@pytest.fixture
def user(admin):
    name = unique("user")
    admin.user_add(name, SECRET)
    return name


def test_a_setup_script_runs_twice(mc, account, bucket, tmp_path):
    user, group, name = unique("app"), unique("group"), unique("policy")
    written = policy("s3:PutObject", "s3:ListBucket", resource=f"{bucket}/*")
    (tmp_path / "p.json").write_text(json.dumps(written))
    for _ in range(2):
        mc.run("admin", "user", "add", "ours", user, SECRET)
        mc.run("admin", "policy", "create", "ours", name, "p.json")
        mc.run("admin", "group", "add", "ours", group, user)
        mc.run("admin", "policy", "attach", "ours", name, "--group", group)
    app = client_for(account.endpoint, user, SECRET)
    assert can_write(app, bucket, Tagging="a=b")
    assert app.list_objects_v2(Bucket=bucket)["KeyCount"] == 1
    (info,) = mc.json("admin", "user", "info", "ours", user)
    assert info["memberOf"] == [{"name": group, "policies": [name]}]
    (shown,) = mc.json("admin", "policy", "info", "ours", name)
    assert shown["policyInfo"]["Policy"] == json.loads(json.dumps(written))
    listed = mc.run("admin", "policy", "entities", "ours", "--user", user, "--user", "nobody")
    assert name in listed
    assert {name, "consoleAdmin"} <= set(mc.run("admin", "policy", "ls", "ours").split())
    assert user in mc.run("admin", "user", "ls", "ours")

    assert "Detach" in mc.attempt("admin", "policy", "rm", "ours", name).stderr
    mc.run("admin", "policy", "detach", "ours", name, "--group", group)
    assert not can_write(app, bucket)
    mc.run("admin", "policy", "rm", "ours", name)
    mc.run("admin", "user", "rm", "ours", user)
    mc.run("admin", "group", "rm", "ours", group)
    assert group not in mc.run("admin", "group", "ls", "ours")


def test_mc_manages_service_accounts(mc, admin, account, user, bucket, tmp_path):
    admin.policy_set("readwrite", user=user)
    key = unique("key")
    (tmp_path / "p.json").write_text(json.dumps(policy("s3:GetObject")))
    chosen = ("--access-key", key, "--secret-key", SECRET, "--name", "backup")
    mc.run("admin", "user", "svcacct", "add", "ours", user, *chosen)
    app = client_for(account.endpoint, key, SECRET)
    assert can_write(app, bucket)
    assert "s3:*" in mc.run("admin", "user", "svcacct", "info", "ours", key, "--policy")
    mc.run(
        "admin", "accesskey", "edit", "ours", key, "--policy", "p.json", "--expiry-duration", "9h"
    )
    assert not can_write(app, bucket)
    assert app.get_object(Bucket=bucket, Key="k")["Body"].read() == b"data"
    mc.run("admin", "accesskey", "disable", "ours", key)
    with pytest.raises(ClientError):
        app.get_object(Bucket=bucket, Key="k")
    (info,) = mc.json("admin", "accesskey", "info", "ours", key)
    assert (info["name"], info["parentUser"], info["accountStatus"]) == ("backup", user, "off")
    assert info["expiration"] > "2000"
    assert key in mc.run("admin", "accesskey", "ls", "ours")
    mc.run("admin", "accesskey", "rm", "ours", key)
    assert key not in mc.run("admin", "user", "svcacct", "ls", "ours", user)


def test_quota_usage_and_info(mc, s3, bucket):
    s3.put_object(Bucket=bucket, Key="a", Body=b"12345678")
    mc.run("quota", "set", f"ours/{bucket}", "--size", "10B")
    assert mc.json("quota", "info", f"ours/{bucket}")[0]["quota"] == 10
    assert not can_write(s3, bucket)
    mc.run("quota", "clear", f"ours/{bucket}")
    assert can_write(s3, bucket)
    assert mc.json("stat", f"ours/{bucket}")[0]["Usage"]["size"] == 12
    assert "objstore-" in mc.run("admin", "info", "ours")


def test_other_calls_name_our_command(admin):
    with refused("501.*objstore replication"):
        admin.get_site_replication_info()


def test_disabling_a_user_or_its_group_ends_all_access(admin, account, user, bucket):
    app, group = client_for(account.endpoint, user, SECRET), unique("group")
    admin.policy_set("readwrite", user=user)
    admin.group_add(group, [user])
    for disable, enable, name in (
        (admin.user_disable, admin.user_enable, user),
        (admin.group_disable, admin.group_enable, group),
    ):
        disable(name)
        assert not can_write(app, bucket)
        enable(name)
        assert can_write(app, bucket)


def test_a_policy_replaces_a_built_in_one_where_it_is_attached(admin, account, user, bucket):
    admin.policy_set("diagnostics", user=user)
    admin.policy_add("diagnostics", policy=policy("s3:PutObject"))
    assert can_write(client_for(account.endpoint, user, SECRET), bucket)
    admin.policy_set("", user=user)
    admin.policy_remove("diagnostics")
    assert "admin:ServerInfo" in admin.policy_info("diagnostics")


def test_readwrite_neither_publishes_nor_administers(admin, account, s3, user):
    bucket = unique("bucket")
    s3.create_bucket(Bucket=bucket, ObjectOwnership="ObjectWriter")
    s3.delete_public_access_block(Bucket=bucket)
    admin.policy_set("readwrite", user=user)
    app, own = client_for(account.endpoint, user, SECRET), admin_as(account, user)
    assert can_write(s3, bucket, ACL="public-read")
    assert not can_write(app, bucket, ACL="public-read")
    assert can_write(app, bucket, ACL="private")
    for call in (
        own.user_list,
        own.info,
        lambda: own.policy_set("consoleAdmin", user=user),
        lambda: own.bucket_quota_clear(bucket),
        lambda: own.list_service_account("root"),
    ):
        with refused():
            call()


@pytest.mark.parametrize("of_root", [False, True])
def test_a_narrowed_key_gets_nothing_wider(admin, account, user, bucket, of_root):
    admin.policy_set("consoleAdmin", user=user)
    key, narrow = unique("key"), policy("s3:GetObject")
    narrow["Statement"].append({"Effect": "Allow", "Action": ["admin:*"]})
    parent = admin if of_root else admin_as(account, user)
    parent.add_service_account(access_key=key, secret_key=SECRET, policy=narrow)
    own, sts = admin_as(account, key), aws("sts", account, key)
    assert not can_write(aws("s3", account, key), bucket)
    assert user in own.group_list() + own.user_list()
    with refused():
        own.add_service_account()
    with refused():
        own.update_service_account(access_key=key, policy=policy("s3:*"))
    with pytest.raises(ClientError, match="AccessDenied"):
        aws("iam", account, key).create_access_key()
    roleless = sts.assume_role(RoleArn="arn:xxx:xxx:xxx:xxxx", RoleSessionName="any")
    for answer in (sts.get_session_token(), roleless):
        session = aws("s3", account, *keys_of(answer))
        assert not can_write(session, bucket)
        can_write(aws("s3", account, user), bucket)
        assert session.get_object(Bucket=bucket, Key="k")["Body"].read() == b"data"


def test_a_session_changes_no_identity(account):
    answer = aws("sts", account, account.access_key, account.secret_key).get_session_token()
    with refused():
        admin_as(account, *keys_of(answer)).add_service_account()


def test_console_admin_manages_users_but_not_the_roots_keys(admin, account, user):
    admin.policy_set("consoleAdmin", user=user)
    own, other = admin_as(account, user), unique("user")
    own.user_add(other, SECRET)
    own.user_remove(other)
    key = json.loads(admin.add_service_account())["credentials"]["accessKey"]
    with refused("XMinioInvalidIAMCredentials"):
        own.update_service_account(access_key=key, secret_key=SECRET)
    with refused("EntityAlreadyExists"):
        own.user_add(account.access_key, SECRET)
    with refused("XMinioAdminNoSuchUser"):
        own.user_info(account.access_key)


def test_an_iam_wildcard_gives_no_admin_rights_beyond_iam(account):
    iam, name = aws("iam", account, account.access_key, account.secret_key), unique("power")
    statement = {"Effect": "Allow", "NotAction": "iam:*", "Resource": "*"}
    iam.create_user(UserName=name)
    iam.put_user_policy(
        UserName=name, PolicyName="p", PolicyDocument=json.dumps({"Statement": [statement]})
    )
    key = iam.create_access_key(UserName=name)["AccessKey"]
    own = admin_as(account, key["AccessKeyId"], key["SecretAccessKey"])
    for call in (own.group_list, own.add_service_account, own.info):
        with refused():
            call()
    iam.attach_user_policy(UserName=name, PolicyArn="arn:aws:iam::aws:policy/IAMReadOnlyAccess")
    assert name in own.user_list()


def test_a_tenant_sees_and_changes_nothing_of_another(store, user, bucket):
    other = create_account(store, unique("other"))
    theirs = admin_as(other, other.access_key, other.secret_key)
    assert json.loads(theirs.user_list()) == {}
    assert json.loads(theirs.info())["buckets"] == {"count": 0}
    with refused("XMinioAdminNoSuchUser"):
        theirs.user_remove(user)
    with refused("EntityAlreadyExists"):
        theirs.user_add(user, "another-secret")
    with refused("NoSuchBucket"):
        theirs.bucket_quota_set(bucket, 1)
    assert json.loads(theirs.user_list()) == {}


def test_bad_input_is_refused_and_changes_nothing(admin, account):
    name, unsupported = unique("bad"), policy("s3:GetObject")
    unsupported["Statement"][0]["Condition"] = {"StringEquals": {"aws:groups": "staff"}}
    with refused("aws:groups"):
        admin.policy_add(name, policy=unsupported)
    with refused("aws:groups"):
        admin.add_service_account(access_key=name, secret_key=SECRET, policy=unsupported)
    with refused("XMinioInvalidIAMCredentials"):
        admin.get_service_account(name)
    with refused("8 to 128"):
        admin.user_add(name, "short")
    with refused("XMinioAdminNoSuchUser"):
        admin.group_add(name, [name])
    assert name not in admin.group_list() + admin.policy_list()
    with refused("SignatureDoesNotMatch"):
        admin_as(account, account.access_key).group_list()
