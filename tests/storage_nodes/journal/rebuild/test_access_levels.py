"""Access levels and archive state survive a rebuild; read times do not."""

from datetime import timedelta

from buckets import control as buckets
from buckets.configuration.intelligent_tiering import ArchiveRule, ArchiveRules
from objects.models import ObjectAccess
from objects.services.tiers import control, moves
from objects.services.tiers.access import levels, scan
from objects.values import read_days
from storage_nodes.models import GroupReservation
from tests.support.journals import copy_changes


def test_levels_rules_and_reservations_are_rebuilt(source, tmp_path):
    options = {"location": str(tmp_path / "tier")}
    control.add("GLACIER", backend="filesystem", options=options, actor="test")
    levels.put("infrequent", storage_policy="rep-2", actor="test")
    levels.put("archive", tier="GLACIER", actor="test")
    space = source.bucket("")
    bucket = buckets.get(space.bucket)
    GroupReservation.objects.create(group="own", tenant_id=bucket.tenant_id)
    buckets.configure(bucket.id, ArchiveRules([ArchiveRule(id="a", prefix="a", archive_days=90)]))
    for key in ("archived", "infrequent", "queued"):
        source.run(space.put(key, bytes(128 << 10), storage_class="INTELLIGENT_TIERING"))
    [(entries, _)] = scan.pages(bucket.id)
    scan.start_tracking(bucket.id, entries)
    ObjectAccess.objects.update(last_read=read_days.today() - timedelta(100))
    [(entries, _)] = scan.pages(bucket.id)
    assert source.run(scan.queue_moves(space.store, buckets.get(space.bucket), entries)) == 3
    for key in ("archived", "infrequent"):
        assert source.run(moves.transition(space.store, source.do(space, "look", key)))
    [(entries, _)] = scan.pages(bucket.id)
    assert [one.level for one in entries] == ["archive", "infrequent", "frequent"]
    copy_changes()

    assert source.rebuild().unknown_kinds == {}
    source.check()
