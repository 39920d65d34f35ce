"""What records name, what is no denial, and log-ins."""

import json

import pytest
from botocore.exceptions import ClientError
from django.test import Client

from objstore_core.tenants import login_audit
from objstore_core.tenants.models import Audit
from tests.support.audit import enable, new_vault, waiting
from tests.support.in_process.logins import logged_in


def user_with(api, *actions):
    return api.new_user({"Effect": "Allow", "Action": list(actions), "Resource": "*"})


def test_records_name_both_ends_of_a_rename_and_a_protected_segment(api, s3, bucket):
    s3.put_object(Bucket=bucket, Key="a")
    deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject"}
    deny["Resource"] = f"arn:aws:s3:::{bucket}/in/secret"
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": [deny]}))
    enable(api, bucket, "--denials")
    s3.rename_object(Bucket=bucket, RenameSource="a", Key="in/secret")
    changes = [detail["rename"] for (detail,) in waiting(bucket, "detail", type="change")]
    assert changes == [{"from": "a", "to": "in/secret"}] * 2

    with pytest.raises(ClientError):
        s3.rename_object(Bucket=bucket, RenameSource="in/secret", Key="b")
    api.post(
        f"buckets/{bucket}/rename-folder", {"prefix": "in/", "dest_prefix": "out/"}, expect=403
    )
    manifest = {"x-object-manifest": f"{bucket}/in/"}
    api.swift("PUT", f"/{api.new_bucket()}/link", headers=manifest, expect=403)
    denied = [key for (key,) in waiting(bucket, "key", type="denial")]
    assert denied == ["in/secret", "b", "in/secret", "out/secret", "in/secret"]


def test_a_page_that_does_without_a_setting_causes_no_denial(api, bucket):
    enable(api, bucket, "--denials")
    browser = logged_in(user_with(api, "s3:ListBucket"))
    assert browser.get(f"/ui/buckets/{bucket}/", follow=True).status_code == 200
    assert waiting(bucket, "action", type="denial") == []


def test_only_a_retention_beyond_the_default_needs_a_right_to_be_kept(api, s3):
    bucket, courier = new_vault(api), user_with(api, "s3:PutObject")
    s3.put_object(Bucket=bucket, Key="a")
    courier.swift("POST", f"/{bucket}/a", expect=202)
    assert s3.head_object(Bucket=bucket, Key="a")["ObjectLockMode"] == "GOVERNANCE"
    longer = {"Mode": "GOVERNANCE", "RetainUntilDate": "2999-01-01"}
    s3.put_object_retention(Bucket=bucket, Key="a", Retention=longer)
    courier.swift("POST", f"/{bucket}/a", expect=403)


def test_log_ins_are_recorded_and_refusals_are_limited(site, api):
    for secret in [api.key.secret_key, *["wrong"] * 12]:
        site.swift(
            "GET", "/auth/v1.0", headers={"x-auth-user": api.key.access_key, "x-auth-key": secret}
        )
    logged_in(api)
    entries = Audit.objects.filter(tenant_id=api.tenant.id, action__in=login_audit.ACTIONS)
    assert list(entries.order_by("id").values_list("action", "detail__protocol")) == [
        ("login.accepted", "swift"),
        *[("login.refused", "swift")] * login_audit.MAX_PER_MINUTE,
        ("login.accepted", "console"),
    ]


def test_an_unknown_name_is_not_recorded(site):
    Client().post("/ui/login/", {"username": "typed-my-password", "password": "x"})
    entry = Audit.objects.latest("id")
    assert (entry.action, entry.subject) == ("login.refused", "unknown")


def test_only_the_latest_refusals_of_a_name_are_kept(api, monkeypatch):
    monkeypatch.setattr(login_audit, "MAX_REFUSALS", 2)
    for address in "abcd":
        login_audit.record_key("sftp", api.key.access_key, address, is_accepted=address == "a")
    entries = Audit.objects.filter(subject=api.key.access_key, action__in=login_audit.ACTIONS)
    assert sorted(entries.values_list("detail__address", flat=True)) == ["a", "c", "d"]
