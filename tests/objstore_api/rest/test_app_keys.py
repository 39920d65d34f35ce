"""Keys for apps, and the names and last use of keys."""

import json
import subprocess
from dataclasses import replace
from io import StringIO

import pytest
from django.core.management import CommandError, call_command

from objstore_core.base.config import config, override
from objstore_core.base.signing.sigv4_client import Signer
from objstore_core.tenants.models import AccessKey
from objstore_site.processes import listeners
from tests.support.in_process.logins import logged_in
from tests.support.in_process.objects import allow, put
from tests.support.raw_asgi import in_header


def status(site, key, method, target, headers=None):
    signer = Signer(key["access_key"], key["secret_key"])
    return site.send_s3(
        in_header(signer, method, target, b"", {"content-length": "0", **(headers or {})})
    ).status


def create(api, bucket, expect=201, **changes):
    body = {"name": "app", "buckets": [bucket], "access": "read-write"} | changes
    return api.post("app-keys", body, expect=expect).json()


def command(*arguments):
    call_command("key", *arguments, stdout=(output := StringIO()))
    return output.getvalue()


@pytest.mark.parametrize("role", ["tenant_admin", "tenant_user"])
@pytest.mark.parametrize(
    ("access", "expected"),
    [("read", "get list"), ("write", "put begin"), ("read-write", "get list put begin delete")],
)
def test_a_key_does_only_what_was_chosen(site, api, versioned, bucket, role, access, expected):
    version = put(api, versioned, "app/a")
    key = create(api.new_user(allow("*"), role=role), versioned, prefix="/app/*", access=access)
    attempts = {
        "get": ("GET", f"/{versioned}/app/a"),
        "list": ("GET", f"/{versioned}?prefix=app%2F"),
        "put": ("PUT", f"/{versioned}/app/b"),
        "begin": ("POST", f"/{versioned}/app/c?uploads"),
        "delete": ("DELETE", f"/{versioned}/app/b"),
        "purge": ("DELETE", f"/{versioned}/app/a?versionId={version}"),
        "publish": ("PUT", f"/{versioned}/app/b", {"x-amz-acl": "public-read"}),
        "sibling": ("PUT", f"/{versioned}/app-2/b"),
        "list all": ("GET", f"/{versioned}"),
        "other bucket": ("PUT", f"/{bucket}/app/b"),
        "settings": ("DELETE", f"/{versioned}?policy"),
    }
    statuses = {name: status(site, key, *attempt) for name, attempt in attempts.items()}
    assert [name for name in statuses if statuses[name] != 403] == expected.split()
    assert set(statuses.values()) <= {200, 204, 403}


def test_a_users_app_key_has_no_more_rights_than_the_user_even_after_rotation(site, api, bucket):
    user = api.new_user(allow("ListBucket"), role="tenant_user")
    key = user.post(f"access-keys/{create(user, bucket)['access_key']}/rotate").json()
    attempts = [("GET", f"/{bucket}"), ("PUT", f"/{bucket}/a"), ("GET", f"/{api.new_bucket()}")]
    assert [status(site, key, *one) for one in attempts] == [200, 403, 403]
    assert user.get(f"access-keys/{key['access_key']}").json()["name"] == "app"


def test_a_prefix_is_literal(site, api, bucket):
    key = create(api, bucket, prefix="a?${aws:username}")
    assert status(site, key, "PUT", f"/{bucket}/a%3F%24%7Baws%3Ausername%7D/x") == 200
    assert status(site, key, "PUT", f"/{bucket}/abapp/x") == 403


def test_a_refused_request_leaves_no_user_or_key(api, other, bucket):
    restricted = api.new_user(role="tenant_admin")
    deny = {"Statement": {"Effect": "Deny", "Action": "iam:CreateAccessKey", "Resource": "*"}}
    api.patch(f"users/{restricted.user.pk}", {"inline_policies": {"no": deny}}, expect=200)
    before = api.tenant.users.count(), AccessKey.objects.count()
    create(restricted, bucket, 403)
    create(api, bucket, 409, name="root")
    for wrong in (
        {"buckets": ["*"]},
        {"buckets": [other.new_bucket()]},
        {"prefix": "a*b"},
        {"name": "a/b"},
        {"expires_at": "2001-01-01T00:00:00Z"},
    ):
        create(api, bucket, 400, **wrong)
    assert (api.tenant.users.count(), AccessKey.objects.count()) == before


def test_the_command_prints_an_env_file_that_a_shell_loads(site, api, bucket):
    flags = [
        "create-app",
        "my app",
        "--tenant",
        api.tenant.name,
        "--bucket",
        bucket,
        "--access=write",
    ]
    with pytest.raises(CommandError, match="with its unit"):
        command(*flags, "--expires", "90")
    text = command(*flags, "--prefix", "it's $(x)", "--expires", "90d", "--env")
    loaded = subprocess.check_output(
        ["/bin/sh", "-a"], input=f"{text}/usr/bin/env", text=True, env={}
    )
    env = dict(line.split("=", 1) for line in loaded.splitlines())
    key = {"access_key": env["AWS_ACCESS_KEY_ID"], "secret_key": env["AWS_SECRET_ACCESS_KEY"]}
    assert env["S3_PREFIX"] == "it's $(x)/"
    assert status(site, key, "PUT", f"/{bucket}/it%27s%20%24%28x%29/a") == 200
    shown = json.loads(command("set", key["access_key"], "--name", "renamed", "--json"))
    assert (shown["user"], shown["name"], bool(shown["expires_at"])) == ("my app", "renamed", True)


def test_only_an_authenticated_request_counts_as_a_use(site, api, bucket):
    key = create(api, bucket)
    revision = AccessKey.objects.get(pk=key["access_key"]).revision
    for secret, is_used in (("a-wrong-secret", False), (key["secret_key"], True)):
        status(site, key | {"secret_key": secret}, "GET", f"/{bucket}")
        site.flush_activity()
        assert bool(api.get(f"access-keys/{key['access_key']}").json()["last_used"]) == is_used
    assert AccessKey.objects.get(pk=key["access_key"]).revision == revision


def test_the_form_keeps_refused_input_and_no_form_defaults_to_root(api, bucket):
    ui = logged_in(api)
    page = ui.post("/ui/access/keys/app/", {"name": "root", "buckets": bucket, "access": "write"})
    assert "already a user" in page.text
    assert page.text.count(" checked") == 2
    assert ui.get("/ui/access/keys/new/").context["form"]["user"].value() is None


@pytest.mark.parametrize("url", ["", "https://s3.example.org"])
def test_the_command_names_the_address_that_the_store_was_started_with(api, bucket, tmp_path, url):
    flags = ["--tenant", api.tenant.name, "--bucket", bucket, "--access=read", "--json"]
    with override(replace(config(), home=tmp_path), s3={"url": ""}):
        with override(s3={"port": 9400, "url": url, "region": "eu-1"}) as started:
            listeners.record(started, "gateway")
        shown = json.loads(command("create-app", "app", *flags))
    assert (shown["endpoint"], shown["region"]) == (url or "http://127.0.0.1:9400", "eu-1")
