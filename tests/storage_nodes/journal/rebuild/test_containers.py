"""What the Swift API stores outside versions comes back with a rebuild."""

import pytest
from django.db import transaction

from buckets import containers, control
from buckets.configuration.container import ContainerAcl, ContainerMetadata
from buckets.models import Bucket
from objstore_core.tenants import accounts
from objstore_core.tenants.callers import load_caller
from tests.support import session
from tests.support.journals import copy_changes
from tests.support.rebuilding import take_snapshot


@pytest.mark.parametrize("save", [copy_changes, take_snapshot])
def test_names_metadata_acls_and_keys_survive(source, save):
    tenant = accounts.create_tenant("company").tenant
    caller = load_caller(accounts.create_user("company", "ann", ["write"])[1].access_key)
    acl = ContainerAcl(containers.parse_acl(".r:*,company:ann", is_write=False))
    for name in ("gone", "kept"):
        bucket = control.create(tenant.id, f"{name}-1", region="r", container_name="My_Photos")
        control.configure(bucket.id, acl)
        control.configure(bucket.id, ContainerMetadata({"color": name}))
        containers.change_keys(tenant.id, bucket.id, {"temp-url-key": name}, caller)
        if name == "gone":
            control.delete(bucket.id)
    with transaction.atomic():
        containers.change_account_metadata(tenant.id, {"team": "sales"})
    save()

    source.rebuild()

    with session.pointed_at(source.target):
        restored = control.get(Bucket.objects.get(container_name="My_Photos").name)
        assert restored.configuration.container_acl == acl
        assert restored.configuration.get(ContainerMetadata).items == {"color": "kept"}
        assert containers.visible_keys(tenant.id, restored.id, caller) == {"temp-url-key": "kept"}
        assert containers.account_metadata(tenant.id) == {"team": "sales"}
