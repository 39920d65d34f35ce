"""No repair or move replaces a file that a recovery kept in place before it is in quarantine."""

from unittest.mock import AsyncMock
from uuid import uuid4

import pytest

from objstore_core.base.errors import NodeUnreachable
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import FAMILIES
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.lease import Lease
from objstore_core.jobs.models import Job
from objstore_core.jobs.step import NotYet
from storage_nodes.cluster.balance import Move
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.maintenance import layouts
from storage_nodes.models import KeptShard
from tests.support.drives import SealedPack
from tests.support.work import Claim, perform
from workers.handlers.integrity.repair import repair
from workers.handlers.placement.moves import move_shard

pytestmark = pytest.mark.usefixtures("journaled")

RECORD = b"a record that the journal lacks"
CLAIM_UP_TO_0_5_0 = """
UPDATE job SET
    state = 'leased', token = nextval('job_token_seq'), attempts = attempts + 1,
    lease_until = clock_timestamp() + make_interval(secs => 60), changed = now()
WHERE id = %(id)s
  AND ((state = 'ready' AND run_at <= statement_timestamp())
    OR (state = 'leased' AND lease_until < clock_timestamp()))
  AND NOT EXISTS (SELECT FROM job_family f WHERE f.name = job.family AND f.paused)
RETURNING token
"""


@pytest.fixture
def pack(drives):
    """Three copies on the drives 1 to 3. Only drive 4 is free."""
    drives.hide(*range(5, 13))
    return SealedPack(drives, [500, 900], policy="rep-3")


def keep(drives, pack, drive):
    name = ShardName(pack.id, 1, 0)
    held = drives.everything[drive].shards.setdefault(name, bytearray())
    held += RECORD
    KeptShard.objects.create(
        id=uuid4(), segment_id=pack.id, epoch=1, index=0, drive=drive, reason="replaced-copy"
    )
    return name, bytes(held)


def damage(drives, pack):
    pack.spoil(drives, 0)
    layouts.noticed(layouts.segment(pack.id), 0, "corrupt")


def refuse(drives, drive):
    drives.everything[drive].quarantine = AsyncMock(side_effect=NodeUnreachable("No answer."))


@pytest.mark.parametrize("drive", [1, 4], ids=["in place", "on another drive"])
def test_a_repair_quarantines_the_file_first(drives, pack, drive):
    if drive == 1:
        drives.hide(4)
    damage(drives, pack)
    kept = keep(drives, pack, drive)

    perform(repair, pack.id)

    row = layouts.segment(pack.id)
    assert (row.drives[0], layouts.known_damage(row)) == (drive, {})
    assert drives.everything[drive].quarantined == [kept]
    assert not KeptShard.objects.exists()


def test_a_repair_avoids_a_drive_that_cannot_quarantine(drives, pack):
    damage(drives, pack)
    name, content = keep(drives, pack, 4)
    refuse(drives, 4)

    perform(repair, pack.id)

    row = layouts.segment(pack.id)
    assert (row.drives[0], layouts.known_damage(row)) == (1, {})
    assert drives.everything[4].shards[name] == content
    assert KeptShard.objects.exists()


def test_a_repair_waits_if_that_drive_is_the_only_one(drives, pack):
    drives.hide(4)
    damage(drives, pack)
    name, content = keep(drives, pack, 1)
    refuse(drives, 1)

    with pytest.raises(
        NotYet, match=r"1 shard waiting for a drive, or .* drive 1 to be quarantined"
    ):
        perform(repair, pack.id)

    assert drives.everything[1].shards[name] == content


def test_a_waiting_repair_does_not_name_a_file_that_is_not_in_its_way(drives, pack):
    drives.hide(4)
    keep(drives, pack, 1)
    drives.lose(2)

    with pytest.raises(NotYet, match=r"1 shard waiting for a drive$"):
        perform(repair, pack.id)


@pytest.mark.parametrize("can_quarantine", [True, False])
def test_a_move_needs_the_file_in_quarantine(drives, pack, can_quarantine):
    name, content = keep(drives, pack, 4)
    if not can_quarantine:
        refuse(drives, 4)

    moved = move_shard(layouts.segment(pack.id), Move(0, 4, "drain"), drives, Claim())

    assert moved == can_quarantine
    store = drives.everything[4]
    assert (dict(store.quarantined) if moved else store.shards)[name] == content


def queued(family, subject):
    enqueue(FAMILIES[family], subject)
    return Job.objects.get(family=family, subject=subject)


@pytest.mark.parametrize("family", ["repair", "scrub", "drain", "rebalance", "journal"])
def test_an_earlier_release_leaves_jobs_that_endanger_the_file_to_this_one(drives, pack, family):
    keep(drives, pack, 1)
    job = queued(family, "snapshot" if family == "journal" else str(pack.id))
    Job.objects.update(sent_at=job.run_at)

    assert not statements.rows(CLAIM_UP_TO_0_5_0, id=job.id)

    job.refresh_from_db()
    assert (job.state, job.attempts, job.sent_at) == ("ready", 0, None)
    assert "0.6.0 or later" in job.last_error
    Job.objects.update(run_at=job.changed)
    assert Lease.claim(job.id)


def test_an_earlier_release_runs_the_other_jobs(drives, pack):
    assert statements.rows(CLAIM_UP_TO_0_5_0, id=queued("scrub", "").id)
    keep(drives, pack, 1)
    assert statements.rows(CLAIM_UP_TO_0_5_0, id=queued("repair", str(uuid4())).id)
    assert statements.rows(CLAIM_UP_TO_0_5_0, id=queued("collect", "").id)
    assert statements.rows(CLAIM_UP_TO_0_5_0, id=queued("journal", "").id)
