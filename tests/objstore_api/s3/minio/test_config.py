"""The configuration commands of MinIO's init scripts, with mc."""

import pytest

from tests.support.slapd import running_slapd
from tests.support.webhook import webhook


@pytest.fixture
def operator_mc(mc, store):
    access = store.access
    mc.alias("store", access.endpoint, access.access_key, access.secret_key)
    return mc


def refusal(mc, command):
    done = mc.attempt(*command.split())
    assert done.returncode != 0
    return done.stdout + done.stderr


def test_a_script_adds_a_webhook_and_restarts(operator_mc):
    mc, section = operator_mc, ("store", "notify_webhook:app")
    with webhook() as hook:
        keys = (
            f"endpoint={hook.url}",
            "auth_token=Bearer hidden",
            "queue_limit=10",
            "client_cert=",
        )
        assert "restart" not in mc.run("admin", "config", "set", *section, *keys)
        assert mc.json("admin", "service", "restart", "store", "--wait")[-1]["status"] == "success"
        shown = mc.run("admin", "config", "get", *section)
        assert shown.strip() == f"notify_webhook:app enable=on endpoint={hook.url}"
        assert hook.url in str(mc.json("admin", "config", "get", "store", "notify_webhook"))
        mc.run("admin", "config", "reset", *section)
    assert "no configuration" in refusal(mc, "admin config get store notify_webhook:app")
    assert "endpoint" in mc.run("admin", "config", "set", "store", "notify_webhook")
    assert "'compression'" in refusal(mc, "admin config set store compression enable=on")
    assert "'stop'" in refusal(mc, "admin service stop store")
    assert "Only the operator" in refusal(mc, "admin config get ours notify_webhook")


def test_a_script_adds_a_directory_and_an_issuer(operator_mc, tmp_path):
    mc = operator_mc
    with running_slapd(tmp_path) as slapd:
        keys = [
            f"{name.removeprefix('MINIO_IDENTITY_LDAP_').lower()}={value}"
            for name, value in slapd.minio_variables.items()
        ]
        mc.run("idp", "ldap", "add", "store", *keys)
        mc.run("idp", "ldap", "policy", "attach", "store", "readonly", "--group", slapd.data)
        mc.run("idp", "ldap", "disable", "store")
    keys = ("config_url=https://sso.invalid", "client_id=app", "role_policy=readonly")
    mc.run("idp", "openid", "add", "store", "Staff", *keys, "display_name=Staff account")
    shown = mc.run("idp", "openid", "info", "store", "Staff")
    assert "Staff account" in shown
    assert "arn:minio:iam:::role/" in shown
    mc.run("idp", "openid", "rm", "store", "Staff")
    [[listed]] = mc.json("idp", "openid", "ls", "store")
    assert (listed["name"], listed["enabled"]) == ("staff", False)
