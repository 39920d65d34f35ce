"""`objstore apply` and `objstore export`."""

import json
import re
from pathlib import Path

import jsonschema
import pytest
import yaml
from django.core.management.base import CommandError

from objstore_api.rest import urls
from objstore_core.base import clock
from objstore_core.base.config import override
from objstore_core.base.names import random_hex
from objstore_core.base.signing.sigv4_client import Signer
from objstore_core.django_helpers import statements
from objstore_core.tenants import accounts, credentials
from objstore_site.declarations.kinds.bucket_settings import SETTINGS
from objstore_site.declarations.source import Source
from tests.support.commands import run, run_json
from tests.support.raw_asgi import in_header
from tests.support.repository import REPOSITORY
from tests.support.ssh_keys import new_key

SCHEMA = REPOSITORY / "docs/apply.schema.json"
EVERYTHING = Path(__file__).with_name("everything.yaml").read_text()
SECRETS = ("key-secret", "url-secret", "token-secret")
KEY = """
users: {app: {allow: [read], suspended: false}}
keys:
  NAME-key: {user: app, secret_key: key-secret, enabled: true, expires_at: null}
"""


@pytest.fixture(scope="module", autouse=True)
def cdn(site):
    edge = {
        "name": "edge",
        "kind": "varnish",
        "urls": ["http://edge.invalid"],
        "domain": "cdn.test",
    }
    site.new_tenant(role="operator").post("cdns", edge | {"secret": random_hex(32)}, expect=201)


@pytest.fixture
def name():
    return f"n{random_hex(8)}"


@pytest.fixture
def apply(api, name, tmp_path, monkeypatch):
    def applied(text, *flags):
        (tmp_path / "store.yaml").write_text(text.replace("NAME", name))
        with override(cluster={"tenant": api.tenant.name}):
            return run_json("apply", str(tmp_path / "store.yaml"), *flags)

    (tmp_path / "secret.txt").write_bytes(b"key-secret\r\n")
    monkeypatch.setenv("HOOK_TOKEN", "token-secret")
    return applied


def rows():
    tables = ("change", "audit", "tenant", "bucket", "job")
    return [statements.one(f"SELECT count(*) FROM {table}") for table in tables]


def status(site, name, method, target, secret="key-secret"):
    return site.send_s3(in_header(Signer(f"{name}-key", secret), method, target, b"", None)).status


def test_a_file_is_previewed_then_applied_and_then_changes_nothing(site, apply, name):
    before = rows()
    preview = apply(EVERYTHING, "--dry-run")
    assert rows() == before

    report = apply(EVERYTHING)
    assert len(report["changes"]) == len(preview["changes"]) > len(SETTINGS)
    assert not any(secret in json.dumps(report) for secret in SECRETS)
    assert status(site, name, "PUT", f"/{name}-photos/a") == 200
    assert status(site, name, "PUT", f"/{name}-logs/a") == 403

    before = rows()
    assert apply(EVERYTHING)["changes"] == []
    assert rows() == before


def test_an_export_has_no_secrets_changes_nothing_and_makes_an_equal_tenant(apply, name):
    apply(EVERYTHING)
    text = run("export")
    assert not any(secret in text for secret in SECRETS)
    assert apply(text)["changes"] == []
    jsonschema.validate(whole := yaml.safe_load(text), json.loads(SCHEMA.read_text()))

    tenant = json.loads(json.dumps(whole["tenants"][name]).replace(name, "copy"))
    assert set().union(*tenant["buckets"].values()) == {one.section for one in SETTINGS}
    assert tenant["buckets"]["copy-photos"]["tags"] == {"country": "no", "code": "007"}
    assert list(tenant.pop("keys")) == ["copy-key"]
    targets = {"copy-hook": {"url": "https://hooks.invalid"}}
    apply(json.dumps({"tenants": {"copy": tenant}, "event_targets": targets}))
    assert run_json("export", "--tenant=copy") == {"tenants": {"copy": tenant}}


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("bucket: {}", "3: bucket: Unknown section"),
        ("users: [app]", "3: users: Expected a mapping"),
        ("  Bad_Name:", "3: buckets.Bad_Name: "),
        ("    versionning: true", "3: .*versionning: Unknown field"),
        ("    policy:", "3: .*policy: .*null"),
        ("    lifecycle:\n      rules:\n      - expiration_days: x", r"5: .*\[0\].expiration_days"),
        ("    logging: {target_bucket: absent}", "3: .*absent does not exist"),
        ("    object_lock: true\n    versioning: false", "3: .*needs versioning"),
        ("    cell: west", "3: .*no namespace"),
        ("users:\n  app:\n    attached_policies: [absent]", "5: .*no policy 'absent'"),
        ("users: {root: {suspended: true}}", "3: .*root user cannot"),
        ("groups: {all: {members: [absent]}}", "3: .*absent"),
        ("keys: {abc: {user: root}}", "3: .*needs a secret_key"),
        ("keys: {abc: {user: root, secret_key: {env: NOT_SET}}}", "3: .*NOT_SET"),
        ("keys: {abc: {user: root, secret_key: {file: absent}}}", "3: .*Cannot read"),
        ("event_targets: {hook: {}}", "3: .*url: .*required"),
        ("tenants: {two: {buckets: {NAME: {}}}}", "2: .*declared twice"),
    ],
)
def test_an_error_names_its_line_and_nothing_changes(apply, text, message):
    before = rows()
    with pytest.raises(CommandError, match=f"store.yaml:{message}"):
        apply(f"buckets:\n  NAME:\n{text}")
    assert rows() == before


def test_what_another_tenant_has_is_not_taken_over(apply, other):
    with pytest.raises(CommandError, match="belongs to"):
        apply(f"buckets: {{{other.new_bucket()}: {{versioning: true}}}}")
    with pytest.raises(CommandError, match="belongs to"):
        apply(f"keys: {{{other.key.access_key}: {{user: root, secret_key: key-secret}}}}")


def test_what_a_file_leaves_out_stays_and_object_lock_cannot_end(api, apply, name, bucket):
    apply("buckets: {NAME: {tags: {a: b}, object_lock: {enabled: yes, mode: COMPLIANCE, days: 3}}}")

    assert apply("buckets: {NAME: {object_lock: true}}")["changes"] == []
    with pytest.raises(CommandError, match="cannot be turned off"):
        apply("buckets: {NAME: {tags: {a: c}, object_lock: false}}")

    assert api.get(f"buckets/{name}/object-lock").json()["days"] == 3
    assert api.get(f"buckets/{name}/tags").json() == {"tags": {"a": "b"}}
    api.get(f"buckets/{bucket}", expect=200)


def test_a_changed_file_replaces_a_secret_and_takes_permissions_away(site, apply, name):
    apply(KEY)
    for secret in ("second-secret", "third-secret"):
        (change,) = apply(KEY.replace("key-secret", secret))["changes"]
        assert change["fields"] == {"secret_key": {"before": "(hidden)", "after": "(hidden)"}}
        assert (status(site, name, "GET", "/"), status(site, name, "GET", "/", secret)) == (
            403,
            200,
        )
    apply("users: {app: {policy: {Statement: []}}}")
    assert status(site, name, "GET", "/", secret) == 403


def test_an_earlier_file_does_not_bring_back_a_replaced_secret(site, apply, name):
    rotated = KEY.replace("key-secret", "second-secret")
    apply(KEY)
    apply(rotated)
    for text in (KEY, f"{KEY}x-edit: 1", f"{KEY}x-edit: 2"):
        with pytest.raises(CommandError, match="skipped"):
            apply(text)
    assert status(site, name, "GET", "/") == 403

    apply(KEY, "--reactivate")
    assert status(site, name, "GET", "/") == 200
    apply(rotated)
    assert status(site, name, "GET", "/") == 403


def test_a_key_that_a_former_directory_deleted_stays_deleted(api, apply, name):
    # Like the directory's changes in another cell, these leave no audit entries.
    credentials.add_key(accounts.find_user(api.tenant.name), key_id=name, secret="key-secret")
    apply(text := "keys: {NAME: {user: root, secret_key: key-secret}}")
    credentials.find_key(name).delete()
    with pytest.raises(CommandError, match="skipped"):
        apply(text)


REVOCATIONS = {
    "disabled": lambda api, key: credentials.disable(key.id),
    "deleted": lambda api, key: credentials.delete(key.id),
    "expired": lambda api, key: credentials.set_expiry(key.id, clock.now()),
    "new secret": lambda api, key: credentials.ensure(key.user, key_id=key.id, secret="x" * 8),
    "user suspended": lambda api, key: api.patch(f"users/{key.user_id}", {"suspended": True}),
    "user deleted": lambda api, key: api.delete(f"users/{key.user_id}"),
    "tenant suspended": lambda api, key: accounts.suspend(api.tenant.name),
}


@pytest.mark.parametrize("how", REVOCATIONS)
def test_a_revoked_key_comes_back_only_on_request(site, api, apply, name, how):
    text = f"{KEY}tenants: {{{api.tenant.name}: {{suspended: false}}}}"
    apply(text)
    REVOCATIONS[how](api, credentials.find_key(f"{name}-key"))

    with pytest.raises(CommandError, match="skipped") as caught:
        apply(text)
    assert caught.value.returncode == 3
    assert status(site, name, "GET", "/") in (400, 403)

    apply(text, "--reactivate")
    assert status(site, name, "GET", "/") == 200


def test_a_suspended_tenant_can_be_declared_and_exported(apply, name):
    apply("tenants: {NAME: {suspended: true, buckets: {NAME: {tags: {a: b}}}}}")
    exported = run_json("export", "--tenant", name)
    assert exported["tenants"][name]["buckets"] == {name: {"tags": {"a": "b"}}}


def test_every_bucket_setting_of_the_rest_api_can_be_declared():
    served = {
        match[1].replace("-", "_")
        for route in urls.ROUTES
        if (match := re.fullmatch(r"buckets/<str:bucket>/([\w-]+)", route.pattern))
        and hasattr(route.view, "get")
        and (hasattr(route.view, "put") or hasattr(route.view, "patch"))
    }
    # MFA Delete needs a one-time code, which a file cannot hold.
    assert served - {"mfa_delete"} == {one.section for one in SETTINGS}


def test_the_published_schema_is_current_and_checks_a_file():
    schema = json.loads(SCHEMA.read_text())
    assert run_json("export", "--schema") == schema, f"Run objstore export --schema > {SCHEMA}"
    jsonschema.validate(Source(Path(__file__).with_name("everything.yaml")).content, schema)
    with pytest.raises(jsonschema.ValidationError):
        jsonschema.validate({"buckets": {"photos": {"versionning": True}}}, schema)


def test_an_ssh_key_follows_the_file_until_it_is_revoked(api, apply):
    text = f"ssh_keys: {{root/laptop: {{public_key: {new_key().public} me, root: first/}}}}"
    active = api.user.ssh_keys.filter(revoked=False)
    apply(text)
    apply(text)
    assert api.user.ssh_keys.get().root == "first"
    apply(text.replace("first", "second"))
    assert "root/laptop" in run("export")
    api.delete(f"ssh-keys/{active.get(root='second').id}", expect=204)
    with pytest.raises(CommandError):
        apply(text)
    assert not active.exists()
    apply(text, "--reactivate")
    assert active.get().root == "first"
