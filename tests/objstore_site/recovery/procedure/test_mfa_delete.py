"""No recovery weakens MFA Delete, admits a new device or revives a used code."""

from base64 import b32decode

import pytest
from django.contrib.auth.models import User
from django_otp.oath import totp

from buckets import control
from buckets.configuration.mfa_delete import MfaDelete
from objstore_core.tenants import second_factor
from objstore_core.tenants.models import SecondFactor
from tests.support.journals import copy_changes


def new_device(name):
    login = User.objects.create(username=name)
    return SecondFactor.objects.create(
        user=login, secret=second_factor.new_key(login), recovery_digests=[]
    )


@pytest.mark.parametrize("cause", ["rebuild", "restore", "reconcile"])
def test_a_recovery_keeps_the_protection(source, copy, cause):
    bucket, device = source.bucket(""), new_device("kept")
    view = control.get(bucket.bucket)
    control.create(view.tenant_id, "held", region="", container_name=f"{view.name}_segments")
    if cause != "rebuild":
        copy.fork()
    control.set_versioning(view.id, "Enabled")
    lost = new_device("lost")
    control.configure(view.id, setting := MfaDelete(lost.pk))
    lost.delete()
    copy_changes()
    code = f"{totp(b32decode(second_factor.setup_key(device.user, device.secret))):06}"
    assert second_factor.use_app_code(device, code)

    {"rebuild": source.rebuild, "restore": copy.restore, "reconcile": copy.recover}[cause]()

    with copy.in_copy(bucket):
        for one in map(control.get, (view.name, "held")):
            assert (one.versioning, one.configuration.get(MfaDelete)) == ("Enabled", setting)
        assert not second_factor.use_app_code(SecondFactor.objects.get(), code)
        assert new_device("new").pk > setting.last_device
