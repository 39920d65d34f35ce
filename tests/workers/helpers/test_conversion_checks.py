"""MinIO's files may go only when their copies are redundant, verified and journaled."""

import pytest

from objstore_core.django_helpers import statements
from objstore_core.jobs.step import NotYet
from storage_nodes.formats.shard_file import HEADER_SIZE
from storage_nodes.maintenance import layouts
from tests.support.drives import SealedPack
from tests.support.sparse import coded_packs
from workers.handlers.integrity.scrub import scrub_segment
from workers.helpers import conversion_checks

pytestmark = pytest.mark.usefixtures("journaled")


@pytest.fixture(autouse=True)
def without_waiting(monkeypatch):
    monkeypatch.setattr(conversion_checks, "_WAIT_S", -1.0)


def check(pack, parity, scrub=scrub_segment):
    list(conversion_checks.until_safe(dict.fromkeys(pack.payloads, parity), scrub))


def test_only_shards_that_are_intact_now_count(drives):
    [pack] = coded_packs(drives, 1)
    check(pack, 3)
    with pytest.raises(NotYet, match="repair"):
        check(pack, 0, scrub=lambda *_: None)
    row = layouts.segment(pack.id)
    drives.file(row.drives[8], row.id, row.epoch, 8)[HEADER_SIZE] ^= 1

    with pytest.raises(NotYet, match="repair"):
        check(pack, 3)
    check(pack, 2)


def test_a_pack_with_too_few_copies_must_be_encoded_first(drives):
    pack = SealedPack(drives, [500])

    check(pack, 2)
    with pytest.raises(NotYet, match="encoded"):
        check(pack, 3)


def test_the_journal_must_know_the_copies(drives):
    pack = SealedPack(drives, [500])
    statements.changed("UPDATE journal_state SET xid = '1'")

    with pytest.raises(NotYet, match="journal"):
        check(pack, 1)
