"""A restore to a time at which replication rules were dormant, or had not caught up since."""

from uuid import uuid4

import pytest
from django.db import transaction

from buckets import control
from buckets.models import Bucket
from objstore_core.django_helpers import statements
from objstore_features.namespace.mirror import settings
from objstore_features.namespace.models import Holding, Namespace
from objstore_features.replication.models import Link, Resync, Selection, Transfer
from objstore_features.replication.transfers import backlog
from tests.objstore_site.recovery.procedure.test_edited_rules import (
    STATUSES,
    erase,
    run_passes,
    set_rules,
    stop_and_settle,
)
from tests.objstore_site.recovery.procedure.test_kept_backlog import (
    BACKLOG,
    DESTINATION,
    SELECTED,
    deliver,
    destinations,
    put,
    replicate,
    stop,
)
from tests.objstore_site.recovery.procedure.test_merged_replication import either_kind, narrow_rule
from workers.handlers.replicas.replication_resync import replication_resync


def make_dormant(bucket, destination=DESTINATION):
    """As at a home that lacks what the settings need, and has a delete to pass on."""
    bucket_id = control.get(bucket.bucket).id
    dormant = {"replication": backlog.rules_of(bucket_id).dumps()}
    stop(bucket)
    Namespace.objects.create(cell="east")
    deletes = [[destination, "erased", str(uuid4()), False]]
    Holding.objects.create(
        bucket_id=bucket_id, epoch=1, dormant=dormant, replication_deletes=deletes
    )


@transaction.atomic
def wake(bucket):
    """The rules are older than every version."""
    Holding.objects.update(home_settings={"changed": {"replication": 1}})
    settings.resume(Bucket.objects.get(name=bucket.bucket))


@pytest.mark.parametrize("restores_access", [False, True])
def test_settings_that_were_dormant_at_the_target_are_not_lost(source, copy, restores_access):
    replicate(bucket := source.bucket("Enabled"))
    make_dormant(bucket)
    statements.changed("""UPDATE namespace_holding SET dormant = dormant || '{"logging": ""}'""")
    copy.fork()
    statements.changed("UPDATE namespace_holding SET dormant = dormant - 'logging'")
    wake(bucket)

    copy.restore(restores_access=restores_access)

    kinds = copy.column("SELECT jsonb_object_keys(dormant) FROM namespace_holding ORDER BY 1")
    assert kinds == ["logging"] + ["replication"] * restores_access
    assert destinations(copy) == ([] if restores_access else [DESTINATION])
    assert copy.sql(BACKLOG) == ([] if restores_access else [("erased", "delete")])
    waiting = copy.column("SELECT replication_deletes -> 0 ->> 1 FROM namespace_holding")
    assert waiting == ["erased" if restores_access else None]


@either_kind
@pytest.mark.parametrize("is_edited", [False, True])
def test_what_waited_for_dormant_rules_is_sent_or_reported(source, copy, is_edited, is_remote):
    bucket, arn = narrow_rule(source, is_remote)
    for key in ("press/returns", "press/stays", "secret"):
        put(source, bucket, key)
    make_dormant(bucket, arn)
    copy.fork()
    wake(bucket)
    list(replication_resync(str(control.get(bucket.bucket).id), None, None))
    Transfer.objects.filter(action="delete").delete()
    for key in ("press/returns", "secret"):
        erase(source, bucket, key)
    if is_edited:
        replicate(bucket, arn, existing_objects=True)

    said = " ".join(copy.restore().kept)
    run_passes(copy)

    returned = [] if is_edited else [("press/returns", "put")]
    assert copy.sql(BACKLOG) == [("erased", "delete"), ("press/stays", "put"), *returned]
    assert (f"replication verify {bucket.bucket} --repair" in said) == is_edited


@pytest.mark.parametrize("target", ["dormant", "awake", "dormant and then widened"])
def test_what_was_written_while_rules_were_dormant_is_sent_if_it_returns(source, copy, target):
    bucket, arn = narrow_rule(source, False)
    make_dormant(bucket, arn)
    Holding.objects.update(replication_deletes=None, replication_paused={arn: 0})
    for key in ("press/returns", "secret"):
        put(source, bucket, key)
    if target != "awake":
        copy.fork()
    wake(bucket)
    if target == "awake":
        copy.fork()
    list(replication_resync(str(control.get(bucket.bucket).id), None, None))
    for key in ("press/returns", "secret"):
        erase(source, bucket, key)
    if is_widened := target.endswith("widened"):
        replicate(bucket, arn)

    copy.restore()
    run_passes(copy)

    assert copy.sql(BACKLOG) == ([] if is_widened else [("press/returns", "put")])


def test_a_dormant_tag_rule_gets_nothing_that_waited_for_a_removed_rule(source, copy):
    public = f"arn:aws:s3:::{source.bucket('Enabled').bucket}"
    replicate(bucket := source.bucket("Enabled"), DESTINATION, public)
    set_rules(bucket, {}, tag_rule := {"destination": public, "tags": {"class": "public"}})
    for key in ("sent", "waiting"):
        put(source, bucket, key)
    deliver("sent")
    make_dormant(bucket)
    Selection.objects.all().delete()
    copy.fork()
    wake(bucket)
    set_rules(bucket, tag_rule)
    Link.objects.filter(destination=DESTINATION).delete()

    copy.restore()
    run_passes(copy)

    assert destinations(copy) == [public]
    assert (copy.sql(BACKLOG), copy.sql(SELECTED)) == ([], [])


def test_nothing_stays_pending_for_dormant_rules_that_were_deleted(source, copy):
    replicate(bucket := source.bucket("Enabled"))
    put(source, bucket, "waiting")
    make_dormant(bucket)
    copy.fork()
    wake(bucket)
    stop_and_settle(bucket)
    Resync.objects.all().delete()

    copy.restore()
    run_passes(copy)

    assert copy.column(STATUSES) == [None]


@pytest.mark.parametrize("target", ["dormant", "awake", "awake, and paused again later"])
def test_a_locked_version_from_while_the_rule_was_disabled_is_not_sent(source, copy, target):
    bucket, arn = narrow_rule(source, False)
    bucket_id = control.get(bucket.bucket).id
    make_dormant(bucket, arn)
    Holding.objects.update(replication_deletes=None, replication_paused={arn: 0})
    if target == "dormant":
        copy.fork()
    wake(bucket)
    if target != "dormant":
        copy.fork()
    list(replication_resync(str(bucket_id), None, None))
    enabled = backlog.rules_of(bucket_id).dumps()
    set_rules(bucket, {"destination": arn, "enabled": False})
    put(source, bucket, "press/locked", is_held=True)
    control.put_document(bucket_id, "replication", enabled)
    if target.endswith("later"):
        Holding.objects.update(replication_paused={arn: 2**32})

    said = " ".join(copy.restore().kept)
    run_passes(copy)

    assert copy.column("SELECT key FROM version") == ["press/locked"]
    assert copy.sql(BACKLOG) == []
    assert f"replication verify {bucket.bucket} --repair" in said


def test_a_locked_version_stays_undecided(source, copy):
    bucket, _ = narrow_rule(source, False)
    copy.fork()
    put(source, bucket, "press/locked", is_held=True)
    statements.rows("SELECT merge_handover(v, NULL) FROM version v")

    copy.restore()
    run_passes(copy)

    assert (copy.sql(BACKLOG), copy.column(STATUSES)) == ([], ["FAILED"])
