"""Gauges say what the rows say."""

from __future__ import annotations

from unittest.mock import Mock

import pytest

from buckets import control
from objstore_core.base.names import new_id
from objstore_core.base.observability import metrics
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import AUDIT, USAGE
from objstore_core.tenants import accounts
from objstore_features.audit import status as audit_status
from storage_nodes.models import Drive, Node, Zone
from tests.support.work import owe
from workers.runtime.gauges import measure

pytestmark = pytest.mark.django_db


def test_waiting_jobs_are_counted_by_family_and_state():
    owe(USAGE, "a")
    owe(USAGE, "b")

    measure()

    assert metrics.jobs_waiting.value(("usage", "ready")) == 2
    assert metrics.jobs_waiting.value(("usage", "leased")) == 0


def test_audit_trails_are_measured_only_once_one_has_work(monkeypatch):
    monkeypatch.setattr(metrics.audit_lag, "values", {})
    monkeypatch.setattr(audit_status, "measure", measured := Mock())
    statements.changed("DELETE FROM job WHERE family = 'audit'")
    measure()
    assert not measured.called

    owe(AUDIT, "a")
    measure()
    assert measured.called


def test_usage_is_told_per_bucket():
    tenant = accounts.create_tenant("acme").tenant
    bucket = control.create(tenant.id, "photos", region="r")
    statements.changed(
        "INSERT INTO usage (bucket_id, bytes, objects, versions) VALUES (%(id)s, 7, 2, 2)"
        " ON CONFLICT (bucket_id) DO UPDATE SET bytes = 7, objects = 2",
        id=bucket.id,
    )

    measure()

    assert metrics.bytes_stored.value(("photos",)) == 7
    assert metrics.objects_stored.value(("photos",)) == 2


def test_drives_are_counted_by_state_and_their_room_told():
    node = Node.objects.create(id=new_id(), name="a", zone=Zone.objects.create(name="a"))
    here, gone = (
        Drive.objects.create(uuid=new_id(), node=node, state=state, size_bytes=9, free_bytes=free)
        for state, free in (("active", 4), ("removed", 5))
    )

    measure()

    assert {state: number for (state,), number in metrics.drives.values.items()} == {
        "active": 1, "draining": 0, "gone": 0, "fenced": 0, "removed": 1,
    }  # fmt: skip
    assert metrics.drive_free.value((str(here.id),)) == 4
    assert metrics.drive_size.value((str(here.id),)) == 9
    assert (str(gone.id),) not in metrics.drive_free.values


def test_nodes_are_counted_by_state_as_long_as_they_have_drives():
    zone = Zone.objects.create(name="a")
    for name, state in (("a", "up"), ("b", "down"), ("c", "down")):
        node = Node.objects.create(id=new_id(), name=name, zone=zone, state=state)
        Drive.objects.create(uuid=new_id(), node=node, state="removed" if name == "c" else "active")

    measure()

    assert metrics.nodes.values == {("up",): 1, ("down",): 1}


def seal(policy: str) -> None:
    statements.changed(
        "INSERT INTO segment (id, storage_policy, layout, state, epoch, drives, sealed_at)"
        " VALUES (%(id)s, %(policy)s, 'replicated', 'sealed', 1, '{1,2,3}',"
        " now() - interval '1 hour')",
        id=new_id(),
        policy=policy,
    )


def test_nothing_sealed_means_no_lag():
    measure()

    assert metrics.encode_lag.value() == 0.0


def test_a_sealed_segment_that_is_to_be_coded_is_a_lag():
    seal("ec-6-3")

    measure()

    assert metrics.encode_lag.value() >= 3600


def test_a_segment_that_is_never_coded_is_none():
    seal("rep-3")

    measure()

    assert metrics.encode_lag.value() == 0.0


def test_a_change_that_is_in_no_file_of_the_journal_is_a_lag():
    statements.changed("INSERT INTO change (kind, at) VALUES ('old', now() - interval '1 hour')")

    measure()

    assert metrics.journal_lag.value() >= 3600


def test_what_is_in_a_file_of_the_journal_is_none():
    statements.changed("INSERT INTO change (kind, at) VALUES ('old', now() - interval '1 hour')")
    statements.changed(
        "INSERT INTO journal_state (lineage, origin, number, xid, id) SELECT gen_random_uuid(), '',"
        " 1, pg_current_xact_id(), max(id) FROM change"
    )

    measure()

    assert metrics.journal_lag.value() == 0.0


def test_drives_that_share_their_free_space_share_their_trash():
    node = Node.objects.create(id=new_id(), name="a", zone=Zone.objects.create(name="a"))
    drives = [
        Drive.objects.create(uuid=new_id(), node=node, device=device, trash_bytes=size)
        for device, size in ((1, 1), (1, 2), (2, 4))
    ]

    measure()

    assert [metrics.drive_trash.value((str(one.id),)) for one in drives] == [3, 3, 4]
