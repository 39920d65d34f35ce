"""CDNs and attached buckets survive a rebuild, after which everything is purged."""

import pytest

from buckets import control
from objstore_core.tenants import accounts
from objstore_features.cdn import consumer, registry
from objstore_features.cdn.credentials import Credentials
from objstore_features.cdn.models import Attachment, Purge
from tests.support import session
from tests.support.journals import copy_changes
from tests.support.rebuilding import take_snapshot


@pytest.mark.parametrize("save", [copy_changes, take_snapshot])
def test_a_cdn_keeps_its_secrets_and_buckets(source, save):
    tenant = accounts.create_tenant("published").tenant
    bucket = control.create(tenant.id, "photos", region="us-east-1")
    given = registry.Definition(kind="nginx", urls=["http://127.0.0.1:1"], secret="s" * 32)
    cdn = registry.add("edge", given, actor="test")
    Attachment.objects.create(bucket_id=bucket.id, bucket="photos", cdn=cdn, host="a.b", ttl_s=9)
    save()

    source.rebuild()

    with session.pointed_at(source.target):
        attachment = Attachment.objects.get(bucket_id=bucket.id, host="a.b", ttl_s=9)
        assert Credentials.open(cdn.id, attachment.cdn.secret) == Credentials.open(
            cdn.id, cdn.secret
        )
        consumer.queue_batch()
        assert Purge.objects.values_list("scope", "reason").get() == ("all", "resync")
