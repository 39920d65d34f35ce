"""MFA Delete follows its bucket between cells, and each code works once in all of them."""

import pytest
from django_otp.oath import totp

from tests.support.cells import (
    add_standby,
    cut,
    error_code,
    fail_over,
    keys_of,
    move,
    put,
    wait_for_standby,
    wait_until_connected,
)

pytestmark = pytest.mark.cluster

NEW_DEVICE = """
from base64 import b32decode
from django.contrib.auth.models import User
from objstore_core.tenants import models, second_factor
login = User.objects.create(username="keeper", is_superuser=True)
sealed = second_factor.new_key(login)
models.SecondFactor.objects.create(user=login, secret=sealed, recovery_digests=[])
print(b32decode(second_factor.setup_key(login, sealed)).hex())
"""
ITS_DEVICE = "user_id = (SELECT id FROM auth_user WHERE username = 'keeper')"


@pytest.fixture
def new_code(east):
    key = bytes.fromhex(east.store.manage("shell", "-c", NEW_DEVICE).split()[-1])

    def unused():
        east.sql(f"UPDATE second_factor SET last_step = -1 WHERE {ITS_DEVICE}")
        return f"keeper {totp(key):06d}"

    yield unused
    east.sql(f"DELETE FROM second_factor WHERE {ITS_DEVICE}")
    east.sql("DELETE FROM auth_user WHERE username = 'keeper'")


@pytest.mark.extended
def test_it_holds_after_a_move_and_a_failover(east, west, new_code):
    def delete(cell, key, **code):
        named = {"Bucket": bucket, "Key": key, "VersionId": versions[key]}
        return error_code(cell.patient.delete_object, **named, **code)

    bucket = east.bucket(versioned=True)
    versions = {key: put(east, bucket, key) for key in "abc"}
    on = {"VersioningConfiguration": {"Status": "Enabled", "MFADelete": "Enabled"}}
    east.s3.put_bucket_versioning(Bucket=bucket, **on, MFA=(code := new_code()))
    enable_in_west = west.patient.put_bucket_versioning
    assert error_code(enable_in_west, Bucket=west.bucket(), **on, MFA=code) == "AccessDenied"

    move(bucket, east, west)
    add_standby(bucket, west, east)
    assert delete(east, "a") == delete(west, "a") == "AccessDenied"
    assert delete(east, "a", MFA=(code := new_code())) is None
    wait_for_standby(bucket, west, east)

    with cut(east, west):
        fail_over(west, east, bucket)
        assert delete(east, "b") == delete(east, "b", MFA=code) == "AccessDenied"
        assert delete(east, "b", MFA=new_code()) is None
    wait_until_connected(east, west)
    wait_for_standby(bucket, east, west)
    assert delete(west, "c") == "AccessDenied"
    assert keys_of(east, bucket) == ["c"]
