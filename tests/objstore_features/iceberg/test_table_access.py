"""Who may use which table, and what its credentials reach."""

import time
from types import SimpleNamespace

import pytest
import requests
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from pyiceberg import exceptions
from pyiceberg.catalog import load_catalog

from objects.access import authorization
from objstore_core.tenants.models import AccessKey
from tests.support.iceberg import SCHEMA, connect, ids, rows
from tests.support.in_process.aws import Aws, allow, document, error_of, send, trust

DENIED = "AccessDenied"


@pytest.fixture
def on(bucket):
    return lambda path: f"arn:aws:s3:::{bucket}/{path}"


@pytest.fixture
def as_user(catalog, endpoint, api, bucket):
    return lambda *statements: connect(endpoint, bucket, api.new_user(*statements).key)


def vended(site, table, **changes):
    names = {
        "AccessKeyId": "s3.access-key-id",
        "SecretAccessKey": "s3.secret-access-key",
        "SessionToken": "s3.session-token",
    }
    return Aws(site, {name: table.config[key] for name, key in names.items()} | changes)


def file_of(table):
    return dict(zip(("Bucket", "Key"), table.metadata_location[5:].split("/", 1), strict=True))


def signed(endpoint, bucket, keys, service="s3tables"):
    options = {
        "rest.sigv4-enabled": "true",
        "rest.signing-name": service,
        "rest.signing-region": "us-east-1",
        "client.access-key-id": keys["AccessKeyId"],
        "client.secret-access-key": keys["SecretAccessKey"],
        "client.session-token": keys.get("SessionToken", ""),
    }
    return load_catalog("c", type="rest", uri=f"{endpoint}/_iceberg", warehouse=bucket, **options)


def test_the_roots_table_credentials_reach_nothing_else(site, endpoint, catalog, orders, bucket):
    other, keys = catalog.create_table("sales.orders2", SCHEMA), vended(site, orders)
    own, s3 = file_of(orders), keys.s3

    assert s3.list_objects_v2(Bucket=bucket, Prefix=own["Key"])["KeyCount"] == 1
    assert error_of(s3.get_object, Bucket=bucket, Key=own["Key"] + "x") == "NoSuchKey"
    assert {
        keys.listing(bucket),
        error_of(s3.get_object, **file_of(other)),
        error_of(s3.put_object, **file_of(other)),
        error_of(s3.copy_object, **own, CopySource=file_of(other)),
        error_of(s3.put_object, **own, ACL="public-read"),
        error_of(s3.delete_bucket_policy, Bucket=bucket),
        error_of(s3.list_buckets),
        error_of(keys.iam.create_access_key),
        error_of(keys.sts.get_session_token),
    } == {DENIED}
    with pytest.raises(exceptions.ForbiddenError):
        signed(endpoint, bucket, keys.credentials)
    parts = keys.credentials["SessionToken"].split(":")
    parts[3] = other.config["s3.session-token"].split(":")[3]
    changed = vended(site, orders, SessionToken=":".join(parts))
    assert error_of(changed.s3.get_object, **file_of(other)) == "InvalidToken"


def test_credentials_and_tokens_end_with_their_key(site, api, catalog, orders, monkeypatch):
    with monkeypatch.context() as later:
        later.setattr(authorization, "clock", SimpleNamespace(timestamp=lambda: time.time() + 3601))
        assert error_of(vended(site, orders).s3.get_object, **file_of(orders)) == "ExpiredToken"

    AccessKey.objects.filter(pk=api.key.access_key).update(enabled=False)

    assert error_of(vended(site, orders).s3.put_object, **file_of(orders)) == "InvalidAccessKeyId"
    with pytest.raises(exceptions.OAuthError, match="invalid_client"):
        catalog.list_namespaces()


@pytest.mark.parametrize(
    ("action", "path"), [("s3tables:GetTableData", "sales/orders"), ("s3:Get*", "sales/orders/*")]
)
def test_a_reader_sees_and_reads_one_table(site, catalog, orders, as_user, on, action, path):
    catalog.create_table("sales.salaries", SCHEMA)
    catalog.create_namespace("hr")
    reader = as_user(allow(action, on(path)))

    assert (reader.list_namespaces(), reader.list_tables("sales")) == (
        [("sales",)],
        [orders.name()],
    )
    assert ids(reader, "sales.orders") == [1]
    table = reader.load_table("sales.orders")
    assert error_of(vended(site, table).s3.delete_object, **file_of(table)) == DENIED
    for refused in (
        table.transaction().set_properties(a="b").commit_transaction,
        lambda: reader.load_table("sales.salaries"),
        lambda: reader.load_table("sales.missing"),
        lambda: reader.list_tables("hr"),
        lambda: reader.drop_table("sales.orders"),
        lambda: reader.create_table("sales.new", SCHEMA),
    ):
        with pytest.raises(exceptions.ForbiddenError):
            refused()


def test_rights_to_a_namespace_reach_no_other_files(catalog, orders, as_user, on, bucket):
    owner = as_user(allow("s3tables:*", on("team/*")), allow("s3tables:RenameTable"))
    owner.create_namespace("team")
    with owner.create_table_transaction("team.t", SCHEMA) as staged:
        staged.append(rows(7))
    handed_over = catalog.rename_table("team.t", "sales.t")
    assert ids(catalog, "sales.t") == [7]
    catalog.drop_table("sales.t")

    for refused in (
        lambda: owner.create_table("team.x", SCHEMA, location=f"s3://{bucket}/private"),
        lambda: owner.create_table("team.t", SCHEMA, location=handed_over.location()),
        lambda: owner.register_table("team.t", handed_over.metadata_location),
        lambda: owner.create_namespace("team.n", {"location": f"s3://{bucket}/private"}),
        lambda: owner.rename_table("sales.orders", "team.orders"),
    ):
        with pytest.raises(exceptions.ForbiddenError):
            refused()


@pytest.mark.parametrize("action", ["s3:GetObject", "s3tables:GetTableData"])
def test_a_deny_also_stops_credentials_that_were_issued(site, catalog, orders, s3, on, action):
    denial = allow(action, on("sales/*"), Principal="*", Effect="Deny")
    s3.put_bucket_policy(Bucket=file_of(orders)["Bucket"], Policy=document(denial))

    assert error_of(vended(site, orders).s3.get_object, **file_of(orders)) == DENIED
    with pytest.raises(exceptions.ForbiddenError):
        catalog.load_table("sales.orders")


def test_another_tenant_needs_the_buckets_policy(endpoint, catalog, orders, other, s3, bucket, on):
    assert requests.get(f"{endpoint}/_iceberg/v1/{bucket}/namespaces").status_code == 401
    with pytest.raises(exceptions.ForbiddenError):
        connect(endpoint, bucket, other.key)
    grant = allow("s3tables:*TableData", on("sales/*"), Principal={"AWS": other.tenant.account_id})
    s3.put_bucket_policy(Bucket=bucket, Policy=document(grant))

    connect(endpoint, bucket, other.key).load_table("sales.orders").append(rows(2))

    assert ids(catalog, "sales.orders") == [1, 2]


def test_a_signed_session_keeps_its_policy(endpoint, catalog, api, bucket, on):
    catalog.create_namespace("sales.eu")
    root = Aws.of(api)
    signed(endpoint, bucket, root.credentials, "s3").create_table("sales.eu.t", SCHEMA).append(
        rows(1)
    )
    user = root.new_user("engine", allow("sts:AssumeRole"))
    role = root.new_role("tables", trust(user.arn), allow("s3tables:*"))
    session = user.assume(role, Policy=document(allow("s3tables:Get*", on("*"))))
    reader = signed(endpoint, bucket, session.credentials)

    assert ids(reader, "sales.eu.t") == [1]
    with pytest.raises(exceptions.ForbiddenError):
        reader.drop_table("sales.eu.t")
    with pytest.raises(exceptions.UnauthorizedError):
        signed(endpoint, bucket, root.credentials | {"SecretAccessKey": "wrong"})


def test_all_but_an_s3_action_does_not_allow_it_on_tables(site, orders, as_user, on):
    def all_but(action):
        return as_user({"Effect": "Allow", "NotAction": action, "Resource": on("*")})

    appender = all_but("s3:Delete*")
    table = appender.load_table("sales.orders")
    table.append(rows(2))

    assert error_of(vended(site, table).s3.delete_object, **file_of(table)) == DENIED
    for refused in (appender.purge_table, all_but("s3:GetObject").load_table):
        with pytest.raises(exceptions.ForbiddenError):
            refused("sales.orders")


def test_the_simulator_decides_as_the_catalog_does(api, catalog, orders, bucket, on):
    def allows(*statements, action="s3tables:GetTableData", key="sales/new", **more):
        user = api.new_user(*statements).user.name
        asked = {"user": user, "action": action, "bucket": bucket, "key": key, **more}
        return api.post("explain", asked, expect=200).json()["allowed"]

    catalog.rename_table("sales.orders", "sales.new")
    by_name, by_files = allow("s3tables:*", on("sales/*")), allow("s3:*", on("sales/orders/*"))
    inside = by_name | {"Condition": {"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}}}

    assert allows(by_files)
    assert allows(by_name, action="s3tables:ListTables", key="sales/")
    assert allows(inside, conditions={"aws:SourceIp": "10.1.1.1"})
    assert not allows(inside)
    assert not allows(by_name, by_files | {"Effect": "Deny"})


def test_table_credentials_are_confined_on_every_route(site, api, endpoint, orders, s3, bucket):
    def status(method, path):
        request = AWSRequest(method, endpoint + path)
        S3SigV4Auth(Credentials(*keys.credentials.values()), "s3", "us-east-1").add_auth(request)
        return send(site, method, request.url, request.headers.items()).status

    def post(key):
        fields = keys.s3.generate_presigned_post(bucket, key)["fields"]
        return requests.post(f"{endpoint}/{bucket}", fields, files={"file": b"x"}).status_code

    keys, own = vended(site, orders), file_of(orders)["Key"] + ".new"
    role = Aws.of(api).new_role("any", trust(api.tenant.account_id), allow("*"))
    s3.put_object(Bucket=bucket, Key="outside")

    assert (post(own), post("outside"), status("GET", f"/{bucket}/{own}")) == (204, 403, 200)
    for source, key in ((own, "outside"), ("outside", own)):
        assert (
            error_of(keys.s3.rename_object, Bucket=bucket, Key=key, RenameSource=source) == DENIED
        )
    keys.s3.rename_object(Bucket=bucket, Key=own + "er", RenameSource=own)
    assert error_of(keys.assume, arn=role) == DENIED
    assert status("POST", f"/{bucket}/{own}?objstore-replica=") == 403
    for path in (
        "/?events=s3%3AObjectCreated%3APut",
        f"/{bucket}?events=s3%3AObjectCreated%3APut",
        f"/{bucket}?replication=",
        "/minio/admin/v3/info",
        "/minio/admin/v3/list-users",
        "/minio/admin/v3/list-service-accounts",
        f"/minio/admin/v3/get-bucket-quota?bucket={bucket}",
    ):
        assert status("GET", path) == 403, path
