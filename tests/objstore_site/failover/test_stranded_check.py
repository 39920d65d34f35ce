"""What a comparison concludes from a copy's WAL, and from its own failures."""

import errno
from unittest.mock import MagicMock

import pytest
from msgspec.structs import replace

from objstore_core.base.errors import InvalidRequest, NodeUnreachable, QuorumNotMet
from objstore_site.failover import pending_mark, stranded_check, write_test
from objstore_site.failover.client import Agents
from objstore_site.failover.stranded_check import _has_other_wal, _mark
from storage_nodes.journal.checking.findings import JournalUnreachable, JournalUnusable


def server(lsn, pages):
    page = MagicMock(fetchone=lambda: pages[0], fetchall=lambda: pages)
    return MagicMock(execute=MagicMock(side_effect=[[(lsn,)], page]))


@pytest.mark.parametrize(
    ("flushed", "pages", "expected"),
    [
        pytest.param(99, [b"same"], True, id="the primary has not got that far"),
        pytest.param(100, [b"other", b"same"], False, id="an earlier timeline has the page"),
        pytest.param(200, [b"other"], True, id="the primary has written over it"),
        pytest.param(200, [], False, id="the primary has removed it"),
    ],
)
def test_its_last_page_is_compared(flushed, pages, expected):
    assert _has_other_wal(server(100, [b"same"]), server(flushed, pages)) is expected


@pytest.fixture
def site(tmp_path, monkeypatch):
    for name in ("EmbeddedPostgres", "wal", "wait_until", "time", "clones", "_mark", "opened"):
        monkeypatch.setattr(stranded_check, name, MagicMock())
    for name in ("_connect_to_primary", "_connect_to_copy", "import_module", "present_drives"):
        monkeypatch.setattr(stranded_check, name, MagicMock())
    stranded_check._connect_to_primary().__enter__().execute.return_value = [(True,)]
    return MagicMock(directory=tmp_path, home=MagicMock(database=tmp_path))


def fail_to_journal(effect):
    stranded_check.import_module().journal.side_effect = effect
    stranded_check.import_module().compare_former().restricts = False


@pytest.mark.parametrize(
    "error",
    [
        QuorumNotMet(),
        NodeUnreachable(),
        JournalUnreachable(),
        OSError(errno.ENOSPC, "No space left on device"),
    ],
)
def test_a_former_copy_is_not_given_up_for_a_fault_of_the_cluster(site, error):
    fail_to_journal(error)

    with pytest.raises(SystemExit, match="To give up its last commits"):
        stranded_check._compare_former_copy(site)

    assert pending_mark.read(site) is None


def test_nor_for_a_server_that_has_no_space_to_start(site):
    stranded_check.EmbeddedPostgres().start.side_effect = RuntimeError("No space left on device")

    with pytest.raises(SystemExit, match="No space left"):
        stranded_check._compare_former_copy(site)


def test_a_former_copy_outlasts_a_drive_that_is_briefly_silent(site):
    fail_to_journal([JournalUnreachable(), JournalUnreachable(), None])

    assert "in the journal now" in stranded_check._compare_former_copy(site)


def test_a_former_copy_outlasts_a_server_that_is_killed_as_it_starts(site):
    fail_to_journal(None)
    stranded_check.EmbeddedPostgres().start.side_effect = [RuntimeError("It exited."), None]

    assert "in the journal now" in stranded_check._compare_former_copy(site)


def test_a_former_copy_without_a_journal_holds_collection(site):
    fail_to_journal(JournalUnusable())

    assert "cannot be merged" in stranded_check._compare_former_copy(site)
    assert not pending_mark.read(site).is_journaled


def test_a_standby_is_compared_again_if_a_drive_is_silent(site):
    fail_to_journal(JournalUnreachable())

    with pytest.raises(JournalUnreachable, match="To give up its last commits"):
        stranded_check._compare_standby(site)

    assert pending_mark.read(site) is None


@pytest.mark.parametrize(
    ("host", "restricts", "is_marked"),
    [
        ("writable", False, True),
        ("of an earlier release", False, True),
        ("hanging", False, False),
        ("unwritable", False, False),
        ("unwritable", True, True),
    ],
)
def test_requests_are_not_stopped_for_a_merge_if_a_host_cannot_pause(
    site, monkeypatch, host, restricts, is_marked
):
    def call(*arguments, **options):
        if host == "of an earlier release":
            raise InvalidRequest("b: 404: Not Found")
        if host == "hanging":
            raise InvalidRequest("b does not answer at its URL.")
        write_test.require_writable(site.directory / ("missing" if host == "unwritable" else ""))

    monkeypatch.setattr(Agents, "__init__", lambda *_: None)
    monkeypatch.setattr(Agents, "survey", lambda _: (None, {"b": MagicMock()}))
    monkeypatch.setattr(Agents, "call", call)
    pending = replace(pending_mark.unmergeable(), is_journaled=True, restricts=restricts)
    pending_mark.write(site, pending)

    _mark(site)

    assert stranded_check.import_module().mark_drives.called is is_marked
    assert (pending_mark.read(site) is None) is is_marked
