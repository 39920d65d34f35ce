"""MFA Delete on each API, and MFA in STS."""

import json
import time
from base64 import b32decode
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from axes.models import AccessAttempt
from django.contrib.auth.models import User
from django.test import Client
from django_otp import DEVICE_ID_SESSION_KEY
from django_otp.oath import totp

from buckets import control, directory
from buckets.configuration.mfa_delete import MfaDelete
from buckets.models import Bucket
from objects.services.large_objects import existing
from objstore_core.base.config import config
from objstore_core.base.errors import CellUnavailable
from objstore_core.tenants import principal, second_factor
from objstore_core.tenants.models import SecondFactor
from objstore_features.namespace.directory import claims
from objstore_features.namespace.mirror import settings_merge
from objstore_features.replication.models import Link
from tests.support import audit
from tests.support.commands import run_json
from tests.support.in_process import replicating
from tests.support.in_process.aws import Aws, allow, error_of, trust
from tests.support.in_process.logins import logged_in
from tests.support.in_process.tiered import Tiered, finish

DENIED = "AccessDenied"


class Authenticator:
    def __init__(self, api):
        self.browser = logged_in(api)
        session = self.browser.session
        self.login = login = User.objects.get(pk=session["_auth_user_id"])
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
    assert error_of(s3.delete_objects, Bucket=bucket, Delete=others) == DENIED

    s3.delete_object(Bucket=bucket, **first, MFA=header)
    assert error_of(s3.delete_objects, Bucket=bucket, Delete=others, MFA=header) == DENIED
    s3.delete_objects(Bucket=bucket, Delete=others, MFA=app.header())

    assert "Versions" not in s3.list_object_versions(Bucket=bucket)


def test_a_missing_code_fails_all_of_a_request(versions, api, s3, bucket):
    s3.put_object(Bucket=bucket, Key="plain")
    mixed = {"Objects": [{"Key": "plain"}, versions[0]]}
    assert error_of(s3.delete_objects, Bucket=bucket, Delete=mixed) == DENIED
    items = [{"key": "plain"}, {"key": "k", "version_id": versions[0]["VersionId"]}]
    batch = {"operation": "delete", "operations": [one | {"bucket": bucket} for one in items]}
    assert [one["status"] for one in api.post("batch", batch).json()["results"]] == [
        "aborted",
        "failed",
    ]
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 2


def test_an_invalid_item_does_not_hide_that_a_batch_lacks_its_code(versions, api, s3, bucket):
    items = [{"version_id": "invalid"}, {"version_id": versions[0]["VersionId"]}, {}]
    operations = [one | {"bucket": bucket, "key": "k"} for one in items]
    api.post("batch", {"operation": "delete", "operations": operations})
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 1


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


def test_failed_log_ins_of_strangers_do_not_lock_codes_out(app, api, s3, bucket):
    for number in range(config().console.login_failures):
        given = {"username": f"MFA of {api.user.id}", "password": "wrong"}
        Client(REMOTE_ADDR=f"192.0.2.{number}").post("/ui/login/", given)
    assert AccessAttempt.objects.filter(username=given["username"]).exists()
    s3.put_bucket_versioning(**versioning(bucket, "Disabled"), MFA=app.header())


def test_renames_swift_and_a_forced_delete_destroy_no_version(versions, api, s3, bucket):
    s3.rename_object(Bucket=bucket, Key="new", RenameSource=f"{bucket}/k")
    api.swift("DELETE", f"/{bucket}/new", expect=204)
    assert api.s3("DELETE", f"/{bucket}", headers={"x-minio-force-delete": "true"}).status == 409
    assert len(s3.list_object_versions(Bucket=bucket)["Versions"]) == len(versions) + 1


def test_segments_are_protected_and_cannot_be_elsewhere(app, api, s3, bucket):
    api.swift("PUT", f"/{bucket}_segments", expect=201)
    held = Bucket.objects.get(container_name=f"{bucket}_segments")
    named = {"Bucket": held.name, "Key": "big/0"}
    version = s3.put_object(**named)["VersionId"]
    assert error_of(s3.delete_object, **named, VersionId=version) == DENIED
    for container, status in ((api.new_bucket(), 400), (held.container_name, 201)):
        manifest = {"x-object-manifest": f"{container}/big/"}
        api.swift("PUT", f"/{bucket}/big", headers=manifest, expect=status)


@pytest.mark.parametrize("is_static", [True, False])
def test_earlier_large_objects_need_protected_segments(api, s3, versioned, is_static, monkeypatch):
    def turn_on(name):
        s3.put_bucket_versioning(**versioning(name, "Enabled"), MFA=app.header())

    monkeypatch.setattr(existing, "PAGE", 2)
    app, holder = Authenticator(api), api.new_bucket()
    api.swift("PUT", f"/{versioned}_segments", expect=201)
    for container in (holder, versioned, f"{versioned}_segments"):
        api.swift("PUT", f"/{container}/0", b"1", expect=201)
        if is_static:
            listed = json.dumps([{"path": f"/{container}/0"}]).encode()
            api.swift("PUT", f"/{versioned}/big?multipart-manifest=put", listed, expect=201)
        else:
            manifest = {"x-object-manifest": f"{container}/0"}
            api.swift("PUT", f"/{versioned}/big", headers=manifest, expect=201)
    s3.put_object(Bucket=versioned, Key="a")

    assert error_of(turn_on, name=versioned) == "InvalidBucketState"
    code = {"x-amz-mfa": app.header()}
    api.put(f"buckets/{versioned}/mfa-delete", {"enabled": True}, headers=code, expect=409)
    turn_on(holder)
    turn_on(versioned)


def test_an_archived_version_is_protected_and_audited(api, s3, tmp_path, request):
    tiered, app = Tiered(api, tmp_path / "tier"), Authenticator(api)
    request.addfinalizer(tiered.forget)
    s3.put_bucket_versioning(**versioning(tiered.bucket, "Enabled"), MFA=app.header())
    audit.enable(api, tiered.bucket)
    named = {"Bucket": tiered.bucket, "Key": "k"}
    named["VersionId"] = s3.put_object(**named, Body=b"1")["VersionId"]
    tiered.move_all(tiered.cold)
    assert error_of(s3.delete_object, **named) == DENIED
    tiered.restore("k")
    finish("restore")
    assert tiered.s3("GET", "k").body == b"1"
    s3.delete_object(**named, MFA=app.header())
    recorded = set(audit.waiting(tiered.bucket, "action", "origin", type="change"))
    assert recorded >= {("put", "s3"), ("move", "job"), ("move", "s3"), ("delete", "s3")}


def test_a_replica_is_protected_and_audited(app, api, s3, bucket, request):
    request.addfinalizer(Link.objects.all().delete)
    source = api.new_bucket("Enabled")
    audit.enable(api, bucket)
    replicating.link(api, source, (bucket, replicating.DELETES))
    version = s3.put_object(Bucket=source, Key="k")["VersionId"]
    replicating.run(source)
    s3.delete_object(Bucket=source, Key="k", VersionId=version)
    replicating.run(source)
    assert replicating.versions(bucket).count() == 1
    assert "MFA Delete" in api.get(f"buckets/{source}/replication/failures").text
    assert audit.waiting(bucket, "action", "key", type="change") == [("put", "k")]


def test_the_setting_of_a_former_home_brings_versioning_with_it(s3, bucket):
    s3.put_object(Bucket=bucket, Key="k")
    settings_merge._take(Bucket.objects.get(name=bucket), MfaDelete.KIND, MfaDelete(1).dumps())
    assert s3.delete_object(Bucket=bucket, Key="k")["DeleteMarker"]


def test_a_log_in_at_another_cell_uses_its_code_up_at_the_directory(api, monkeypatch):
    def at_directory(here, operation, timeout_s, **given):
        if not steps:
            raise CellUnavailable()
        SecondFactor.objects.filter(user=app.login).update(last_step=steps.pop(0))
        return operation(**given)

    app, steps = Authenticator(api), [-1, int(time.time() / 30) + 1]
    monkeypatch.setattr(directory, "joined", lambda: claims)
    monkeypatch.setattr(claims, "membership", Mock(require=lambda: Mock(is_directory=False)))
    monkeypatch.setattr(claims, "calls", Mock(call_directory=at_directory))
    app.login.set_password("secret")
    app.login.save()
    form = {"username": app.login.username, "password": "secret"}
    unused, used, cut_off = (
        Client().post("/ui/login/", form | {"code": app.code()}).status_code for _ in range(3)
    )
    assert (unused, used, cut_off) == (302, 200, 302)


def test_a_role_cannot_use_the_root_users_device(app, versions, api, bucket):
    user = api.new_user()
    role = Aws.of(api).new_role("deleter", trust(user.user.arn), allow("s3:*"))
    delete = Aws.of(user).assume(role).s3.delete_object
    assert error_of(delete, Bucket=bucket, **versions[0], MFA=app.header()) == DENIED


def test_a_delete_that_begins_again_keeps_its_code(app, versions, api, s3, bucket):
    control.set_limits(control.get(bucket).id, {"quota_objects": 100})
    s3.delete_object(Bucket=bucket, **versions[0], MFA=app.header())
    newer = Authenticator(api)
    control.configure(control.get(bucket).id, MfaDelete(newer._device.pk))
    s3.delete_object(Bucket=bucket, **versions[1], MFA=newer.header())


def test_a_deny_without_mfa_spares_only_sessions_with_a_code(site, api, s3, bucket):
    lacking = {"BoolIfExists": {"aws:MultiFactorAuthPresent": "false"}}
    user = api.new_user(allow("s3:*"), allow("s3:*", Condition=lacking) | {"Effect": "Deny"})
    key, app = Aws.of(user), Authenticator(user)
    given = {"SerialNumber": app.serial, "TokenCode": app.code()}
    sessions = [Aws(site, key.sts.get_session_token(**one)["Credentials"]) for one in ({}, given)]
    assert [one.listing(bucket) for one in (key, *sessions)] == [DENIED, DENIED, "OK"]
