"""MFA Delete on each API, and MFA in STS."""

import time
from base64 import b32decode
from types import SimpleNamespace

import pytest
from django.contrib.auth.models import User
from django_otp import DEVICE_ID_SESSION_KEY
from django_otp.oath import totp

from objstore_core.base.config import config
from objstore_core.tenants import principal, second_factor
from objstore_core.tenants.models import SecondFactor
from tests.support.commands import run_json
from tests.support.in_process.aws import Aws, allow, error_of, trust
from tests.support.in_process.logins import logged_in

DENIED = "AccessDenied"


class Authenticator:
    def __init__(self, api):
        self.browser = logged_in(api)
        session = self.browser.session
        login = User.objects.get(pk=session["_auth_user_id"])
        sealed = second_factor.new_key(login)
        self._key = b32decode(second_factor.setup_key(login, sealed))
        self._device, _ = second_factor.enable(login, sealed, f"{totp(self._key):06d}", "test")
        session[DEVICE_ID_SESSION_KEY] = self._device.persistent_id
        session.save()
        self.serial = f"arn:aws:iam::{api.tenant.account_id}:mfa/{login.username}"

    def code(self):
        """An unused one, without waiting for it."""
        SecondFactor.objects.filter(pk=self._device.pk).update(last_step=-1)
        return f"{totp(self._key):06d}"

    def header(self):
        return f"{self.serial} {self.code()}"


def versioning(bucket, mfa_delete, status="Enabled"):
    return {
        "Bucket": bucket,
        "VersioningConfiguration": {"Status": status, "MFADelete": mfa_delete},
    }


@pytest.fixture
def app(api, s3, bucket):
    made = Authenticator(api)
    s3.put_bucket_versioning(**versioning(bucket, "Enabled"), MFA=made.header())
    return made


@pytest.fixture
def versions(app, s3, bucket):
    ids = [s3.put_object(Bucket=bucket, Key="k")["VersionId"] for _ in range(3)]
    return [{"Key": "k", "VersionId": one} for one in ids]


def test_a_code_deletes_versions_in_one_request(app, versions, s3, bucket):
    first, others, header = versions[0], {"Objects": versions[1:]}, app.header()
    assert s3.get_bucket_versioning(Bucket=bucket)["MFADelete"] == "Enabled"
    assert s3.delete_object(Bucket=bucket, Key="k")["DeleteMarker"]
    assert error_of(s3.delete_object, Bucket=bucket, **first) == DENIED
    assert len(s3.delete_objects(Bucket=bucket, Delete=others)["Errors"]) == 2

    s3.delete_object(Bucket=bucket, **first, MFA=header)
    assert error_of(s3.delete_objects, Bucket=bucket, Delete=others, MFA=header) == DENIED
    s3.delete_objects(Bucket=bucket, Delete=others, MFA=app.header())

    assert "Versions" not in s3.list_object_versions(Bucket=bucket)


def test_rest_and_the_dashboard_need_a_code_too(app, versions, api, s3, bucket):
    path, page = f"buckets/{bucket}/objects/k", f"/ui/buckets/{bucket}/delete-versions/"
    named = {"versionId": versions[0]["VersionId"]}
    form = {"version": [f"{one['VersionId']}:k" for one in versions[1:]]}
    api.delete(path, **named, expect=403)
    app.browser.post(page, form)
    assert "mfa_code" in app.browser.post(page, form | {"review": 1}).text
    assert len(s3.list_object_versions(Bucket=bucket)["Versions"]) == 3

    api.delete(path, **named, headers={"x-amz-mfa": app.header()})
    app.browser.post(page, form | {"mfa_code": app.code()})

    assert "Versions" not in s3.list_object_versions(Bucket=bucket)
    etag = api.get(f"buckets/{bucket}/mfa-delete")["ETag"]
    switch = {"part": "mfa-delete", "etag": etag, "mfa_code": app.code()}
    app.browser.post(f"/ui/buckets/{bucket}/protection/", switch)
    assert api.get(f"buckets/{bucket}/mfa-delete").json() == {"enabled": False}


def test_no_other_setting_or_device_gets_around_it(app, api, other, s3, bucket):
    off, change = versioning(bucket, "Disabled"), s3.put_bucket_versioning
    assert error_of(change, **off) == DENIED
    for stranger in (Authenticator(other), Authenticator(api)):
        assert error_of(change, **off, MFA=stranger.header()) == DENIED
    suspended = versioning(bucket, "Enabled", "Suspended")
    assert error_of(change, **suspended, MFA=app.header()) == "InvalidBucketState"
    api.put(f"buckets/{bucket}/lifecycle", {"rules": [{"noncurrent_days": 1}]}, expect=409)
    api.put(f"buckets/{bucket}/versioning", {"enabled": True, "max_versions": 1}, expect=403)

    assert not run_json("bucket", "set", bucket, "--mfa-delete", "off")["mfa_delete"]
    assert error_of(change, **versioning(bucket, "Enabled")) == DENIED


def test_guessing_locks_the_user_out(app, s3, bucket):
    def turn_off(header):
        return error_of(s3.put_bucket_versioning, **versioning(bucket, "Disabled"), MFA=header)

    assert turn_off("123456") == "InvalidArgument"
    assert {turn_off("nobody 123456") for _ in range(config().console.login_failures)} == {DENIED}
    assert turn_off(app.header()) == "TooManyLoginFailures"


def test_sessions_and_their_roles_know_of_the_code_and_its_age(site, api, s3, bucket, monkeypatch):
    recent = {
        "Bool": {"aws:MultiFactorAuthPresent": "true"},
        "NumericLessThan": {"aws:MultiFactorAuthAge": "600"},
    }
    user = api.new_user(listing := allow("s3:ListBucket", Condition=recent))
    key, app = Aws.of(user), Authenticator(user)
    role = Aws.of(api).new_role("careful", trust(user.user.arn, Condition=recent), listing)
    plain = Aws(site, key.sts.get_session_token()["Credentials"])
    assert {key.listing(bucket), plain.listing(bucket), error_of(key.assume, arn=role)} == {DENIED}

    given = {"SerialNumber": app.serial, "TokenCode": app.code()}
    session = Aws(site, key.sts.get_session_token(**given)["Credentials"])
    assert error_of(key.sts.get_session_token, **given) == DENIED
    sessions = session, session.assume(role), key.assume(role, **given | {"TokenCode": app.code()})

    assert {one.listing(bucket) for one in sessions} == {"OK"}
    monkeypatch.setattr(principal, "clock", SimpleNamespace(timestamp=lambda: time.time() + 601))
    assert {one.listing(bucket) for one in sessions} == {DENIED}
