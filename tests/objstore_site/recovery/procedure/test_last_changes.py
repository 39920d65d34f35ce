"""A restore takes in what the previous database had committed but not journaled."""

import subprocess

import psycopg
import pytest

from objstore_core.base.errors import BackupError
from objstore_core.django_helpers import statements
from objstore_core.tenants import credentials
from objstore_site.embedded import programs
from objstore_site.recovery import last_changes, procedure
from storage_nodes.journal.rebuild import history
from storage_nodes.journal.rebuild.directories import open_all
from tests.support.journals import copy_changes, settle
from tests.support.rebuilding import spill


def drives(source, name="drives"):
    settle()
    return open_all(list(spill(source.storage, source.below / name).values()))[0]


def flush(url, directories, **options):
    previous = psycopg.connect(url, autocommit=True)
    return last_changes.copy_to_journal(previous, directories, **options)


@pytest.mark.parametrize("goes_back", [False, True])
def test_unjournaled_writes_and_revocations_reach_the_restore(source, copy, goes_back, monkeypatch):
    monkeypatch.setattr(last_changes, "_CHANGES_PER_FILE", 1)
    bucket = source.bucket("")
    copy.fork()
    source.do(bucket, "put", "last", b"abc")
    credentials.disable(bucket.access_key)
    directories = drives(source)

    assert flush(source.url, directories) == ""
    assert flush(source.url, directories) == ""  # as after an interrupted restore
    with psycopg.connect(source.target, autocommit=True) as connection:
        plan = procedure.Plan(cause=procedure.RESTORE, goes_back=goes_back)
        procedure.run(connection, directories, plan)

    assert copy.versions() == ([] if goes_back else [("last", 3)])
    assert copy.column("SELECT enabled FROM access_key WHERE id = %s", bucket.access_key) == [False]
    assert flush(source.target, directories) == ""  # a second restore, without a start in between
    copy_changes()  # the store goes on with the previous database instead
    journal = history.find([*directories, *drives(source, "later")])
    assert (journal.is_mixed, journal.gaps) == (False, [])


def test_an_outdated_copy_adds_nothing_and_an_intact_database_is_not_given_up(source, copy):
    bucket = source.bucket("")
    copy.fork()
    source.do(bucket, "put", "newer", b"abc")
    copy_changes()
    copy.sql("UPDATE access_key SET enabled = false")
    directories = drives(source)
    before = [one.journal() for one in directories]

    assert "older than the data" in flush(source.target, directories)

    statements.changed("DELETE FROM journal_state")
    with pytest.raises(BackupError, match=r"no snapshot.*--accept-gaps"):
        flush(source.url, directories)
    assert "may be missing" in flush(source.url, directories, accept_gaps=True)
    assert [one.journal() for one in directories] == before


def test_a_copied_database_that_is_older_than_the_journal_can_be_rebuilt(source):
    bucket = source.bucket("")
    copy_changes()
    [state] = statements.rows("SELECT number, xid::text, id FROM journal_state")
    source.do(bucket, "put", "newer", b"abc")
    copy_changes()
    directories = drives(source)
    statements.changed("UPDATE journal_state SET (number, xid, id) = (%s, %s::xid8, %s)", *state)
    statements.changed("DELETE FROM change WHERE (xid, id) > (%s::xid8, %s)", *state[1:])

    with psycopg.connect(source.url, autocommit=True) as connection:
        assert last_changes.complete_journal(connection, directories)


def test_a_database_that_hangs_gives_a_warning(source, monkeypatch):
    monkeypatch.setattr(last_changes, "TIMEOUT_S", 0.2)
    directories = drives(source)
    with psycopg.connect(source.url) as other:
        other.execute("LOCK journal_state")
        assert "may be missing" in flush(source.url, directories)


@pytest.mark.parametrize("version", [None, "", "current"])
def test_a_missing_or_broken_database_gives_a_warning(tmp_path, version):
    if version == "current":
        version = subprocess.check_output([programs.postgresql(None) / "postgres", "-V"], text=True)
        version = version.split()[2].split(".")[0]
    if version is not None:
        (tmp_path / "PG_VERSION").write_text(version)
    assert "may be missing" in last_changes.copy_to_journal(last_changes.embedded(tmp_path), [])
