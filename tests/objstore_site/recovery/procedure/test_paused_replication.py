"""A restore to a time at which replication had not caught up with its dormant rules."""

import pytest

from buckets import control
from objstore_features.namespace.models import Holding
from objstore_features.replication.transfers import backlog
from tests.objstore_site.recovery.procedure.test_edited_rules import (
    BACKLOG,
    make_dormant,
    narrow_rule,
    put,
    run_passes,
    set_rules,
    wake,
)
from workers.handlers.replicas.replication_resync import replication_resync


@pytest.mark.parametrize("target", ["dormant", "awake"])
def test_a_locked_version_from_while_the_rule_was_disabled_is_not_sent(source, copy, target):
    bucket, arn = narrow_rule(source, False)
    bucket_id = control.get(bucket.bucket).id
    make_dormant(bucket, arn)
    Holding.objects.update(replication_deletes=None, replication_paused={arn: 0})
    if target == "dormant":
        copy.fork()
    wake(bucket)
    if target == "awake":
        copy.fork()
    list(replication_resync(str(bucket_id), None, None))
    enabled = backlog.rules_of(bucket_id).dumps()
    set_rules(bucket, {"destination": arn, "enabled": False})
    put(source, bucket, "press/locked", is_held=True)
    control.put_document(bucket_id, "replication", enabled)

    said = " ".join(copy.restore().kept)
    run_passes(copy)

    assert copy.column("SELECT key FROM version") == ["press/locked"]
    assert copy.sql(BACKLOG) == []
    assert f"replication verify {bucket.bucket} --repair" in said
