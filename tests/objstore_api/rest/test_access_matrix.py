"""Every route and method, aimed at one tenant's resources by every caller who must be refused.

Requests are generated from the OpenAPI document of the router. A new route with a new path
parameter or required field fails here until `values` has an example of it.
"""

from urllib.parse import quote

import pytest
from django.contrib.auth.models import User
from django.db import connection
from drf_spectacular.generators import SchemaGenerator

from objstore_api.rest.urls import documented
from objstore_core.base.names import new_id
from objstore_core.tenants.callers import load_caller
from objstore_core.tenants.iam import sessions
from objstore_core.tenants.iam.actors import Actor
from objstore_core.tenants.models import ApiToken, ConsoleAccount
from tests.support.ssh_keys import new_key

PUBLIC = {"session"}
# These describe the caller, or list only what the caller may see.
OWN = {
    "ssh_key_list",
    "identity",
    "bucket_list",
    "tenant_list",
    "user_list",
    "access_key_list",
    "token_list",
}
OWN |= {"console_account_list", "usage_list", "built_in_policy_list", "kms_key_list"}
OWN |= {"daily_traffic_list", "daily_traffic_export", "usable_integrations"}
OWN |= {f"iam_{kind}_list" for kind in ("group", "role", "policy", "provider", "session")}
# Optional fields that are sent too, because they select the target or complete the request.
SELECTORS = {"tenant", "user", "bucket", "key", "prefix", "canned", "enabled", "expiration_days"}
# Starting a batch job needs only the right to list; the job authorizes each key.
READING_POSTS = {"explain", "presign", "batch", "select", "rules_preview"}
BY_TABLE = {"iceberg_table", "iceberg_rows"}
STATE = "SELECT (SELECT count(*) FROM change), (SELECT count(*) FROM audit), count(*) FROM job"

CALLERS = {
    "no valid token": lambda owner, other: with_secret(other.new_token(), ""),
    "another tenant's admin": lambda owner, other: other,
    "another tenant's user": lambda owner, other: other.new_user(
        {"Effect": "Allow", "Action": "*", "Resource": "*"}
    ),
    "a user without rights": lambda owner, other: owner.new_user(),
    "an operator limited to a bucket": lambda owner, other: owner.new_token(
        role="operator", buckets=["elsewhere"]
    ),
    "a read-only operator": lambda owner, other: owner.new_token(role="operator", scopes=["read"]),
}


def with_secret(api, secret):
    api.secret = secret
    return api


@pytest.fixture(scope="module")
def schema():
    return SchemaGenerator(patterns=documented).get_schema(public=True)


@pytest.fixture
def values(api, versioned):
    """Examples by parameter or field name."""
    api.put(f"buckets/{versioned}/object-lock", {"enabled": True}, expect=200)
    target = {"bucket": versioned, "key": "private-key"}
    stored = api.put(f"buckets/{versioned}/objects/private-key", b"private").json()
    login = User.objects.create(username=api.tenant.name)
    prefix = {"operation": "delete", "bucket": versioned, "prefix": ""}
    trust = {"Effect": "Allow", "Principal": {"AWS": api.user.arn}, "Action": "sts:AssumeRole"}
    allow = {"Effect": "Allow", "Action": "*", "Resource": "*"}
    role = api.post("iam/roles", {"name": "r", "trust_policy": {"Statement": trust}}).json()
    policy = api.post("iam/policies", {"name": "p", "document": {"Statement": allow}}).json()
    actor = Actor.of_caller(load_caller(api.signer.access_key), {})
    return target | {
        "group_id": api.post("iam/groups", {"name": "g"}).json()["id"],
        "role_id": role["id"],
        "policy_id": policy["id"],
        "provider_id": api.post("iam/providers", {"url": "https://idp.test"}).json()["id"],
        "session_id": sessions.get_session_token(actor, None).session.id,
        "version_id": stored["version_id"],
        "tenant": api.tenant.name,
        "user": "root",
        "user_id": str(api.new_user().user.id),
        "token_id": str(api.token.id),
        "ssh_key_id": api.post("ssh-keys", {"public_key": new_key().public}).json()["id"],
        "public_key": new_key().public,
        "access_key": api.signer.access_key,
        "account_id": str(
            ConsoleAccount.objects.create(login=login, user=api.user, role="tenant_user").id
        ),
        "part_number": 1,
        "input": {"csv": {}},
        "upload_id": api.post("uploads", target | {"total_size": 1}).json()["upload_id"],
        "batch_id": api.post("batch", prefix).json()["id"],
        "job_id": str(new_id()),
        "import_id": str(new_id()),
        "mapping_id": str(new_id()),
        "job_type": "usage",
        "drive_id": 1,
        "retain_until": "2140-01-01T00:00:00Z",
        "node": "node-1",
        "cell": "west",
        "code": "no-redundancy",
        "name": "name",
        "prefix": "private/",
        "dest_prefix": "moved/",
        "action": "s3:GetObject",
        "destination": "arn:aws:s3:::backup",
    }


def example(schema, shape, values):
    if "$ref" in shape:
        shape = schema["components"]["schemas"][shape["$ref"].rpartition("/")[2]]
    if "enum" in shape:
        return shape["enum"][0]
    if shape.get("type") == "array":
        return [example(schema, shape["items"], values)]
    if shape.get("type") == "object":
        return {
            name: values[name] if name in values else example(schema, inner, values)
            for name, inner in shape.get("properties", {}).items()
            if name in SELECTORS or name in shape.get("required", ())
        }
    return {"boolean": False, "integer": 1, "number": 1}.get(shape.get("type"), "example")


def requests_for(schema, values):
    escaped = {name: quote(str(value)) for name, value in values.items()}
    for path, methods in schema["paths"].items():
        for method, operation in methods.items():
            content = operation.get("requestBody", {}).get("content", {}).get("application/json")
            body = example(schema, content["schema"], values) if content else b""
            resource = operation["operationId"].partition("_")[2]
            if resource not in PUBLIC:
                query = f"?path={escaped['key']}" if resource in BY_TABLE else ""
                yield resource, method.upper(), path.format(**escaped) + query, body


def state():
    with connection.cursor() as cursor:
        return cursor.execute(STATE).fetchone()


@pytest.mark.parametrize("who", CALLERS)
def test_nothing_is_read_or_changed_without_the_right(schema, values, api, other, who):
    caller = CALLERS[who](api, other)
    private = [
        values[name]
        for name in ("bucket", "user_id", "token_id", "ssh_key_id", "access_key", "account_id")
    ]
    is_member = caller.tenant == api.tenant
    private += [] if is_member else [api.tenant.name]
    before, wrong = state(), []
    for resource, method, path, body in requests_for(schema, values):
        if "read-only" in who and (method == "GET" or resource in READING_POSTS):
            continue
        for headers in ({}, {"X-Objstore-Tenant": api.tenant.name}):
            response = caller.request(method, path, body, headers=headers)
            content = response.getvalue()
            if not caller.secret:
                is_right = response.status_code == 401
            elif resource == "policy_check" or (resource == "app_key_list" and is_member):
                # Any user may call these for themselves, and the examples are invalid.
                is_right = response.status_code in (400, 403)
            elif method == "GET" and (resource in OWN or (resource == "tenant" and is_member)):
                is_right = response.status_code in (200, 403)
                is_right &= not any(text.encode() in content for text in private)
            else:
                is_right = response.status_code in (403, 404) or "AlreadyExists" in response.text
            if not is_right:
                wrong.append(f"{method} {path}: {response.status_code} {response.text[:200]}")

    assert not wrong, "\n".join(wrong)
    assert state() == before


def test_the_owner_can_read_what_the_others_cannot(schema, values, api):
    ApiToken.objects.filter(pk=api.token.pk).update(role="operator")
    responses = {
        resource: api.get(path)
        for resource, method, path, _ in requests_for(schema, values)
        if method == "GET" and resource != "cluster_status"
    }
    missing = {
        resource
        for resource, response in responses.items()
        if response.status_code != 200 and "NoSuchConfiguration" not in response.text
    }

    assert missing == {
        "node",
        "minio_volume",
        "drive",
        "job",
        "event_target",
        "dead_letter_list",
        "failing_event_list",
        "event_target_dependents",
        "remote",
        "remote_buckets",
        "remote_dependents",
        "import",
        "identity_source",
        "identity_mapping",
        "storage_class",
        "storage_class_dependents",
        "iceberg_tables",
        *BY_TABLE,
        "cdn_dependents",
        "cdn",
        "cdn_purge_list",
        "kms_key",
        "namespace",
        "namespace_bucket_list",
        "bucket_placement",
    }


@pytest.mark.parametrize("odd", ["\0", "é\n", "9" * 3000], ids=["nul", "newline", "long"])
def test_odd_names_cause_no_server_error(schema, values, api, odd):
    operator = api.new_token(role="operator")
    for kept in ({}, {"bucket": values["bucket"]}):
        for _, method, path, body in requests_for(schema, dict.fromkeys(values, odd) | kept):
            if body or quote(odd) in path:
                assert operator.request(method, path, body).status_code < 500, (method, path)
