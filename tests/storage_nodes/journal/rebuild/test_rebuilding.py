"""The database made anew from drives: row for row, whatever happened before."""

from __future__ import annotations

import fcntl
import json
import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from io import StringIO
from pathlib import Path
from uuid import UUID, uuid4

import psycopg
import pytest
from django.core.management import call_command
from django.core.management.base import CommandError

from buckets import control
from objects.maintenance import stale_uploads
from objstore_core.base import config as configuration
from objstore_core.base.errors import ConfigurationError
from objstore_core.django_helpers import statements
from objstore_core.tenants import accounts
from storage_nodes.journal.format import parse_header
from storage_nodes.journal.rebuild.rebuilding import rebuild
from storage_nodes.node import keyfile
from storage_nodes.node.identity import FORMAT, IDENTITY
from tests.support import session, uploads
from tests.support.journals import copy_changes
from tests.support.rebuilding import spill, take_snapshot
from tests.support.rebuilt import Source
from tests.support.repository import REPOSITORY
from tests.support.tables import rows
from workers.handlers.journaling.journal import SNAPSHOT

GOLDEN = REPOSITORY / "tests" / "golden"


def format_drive_for(cluster: UUID, path: Path) -> None:
    identity = {"format": FORMAT, "version": 1, "cluster": str(cluster), "drive": str(uuid4())}
    (path / IDENTITY).write_text(json.dumps(identity))


@contextmanager
def lock_of(path: Path) -> Iterator[None]:
    """As the node daemon that serves the drive holds it."""
    fd = os.open(path / "lock", os.O_RDONLY | os.O_CREAT)
    fcntl.flock(fd, fcntl.LOCK_EX)
    try:
        yield
    finally:
        os.close(fd)


@pytest.mark.parametrize("seed", [1, 2, 3])
def test_everything_comes_back_row_for_row(source: Source, seed: int) -> None:
    source.story(seed, "", "Enabled", "Suspended", "Enabled")

    report = source.rebuild()

    source.check()
    assert report.not_placed == {}
    assert report.gaps == []
    assert report.rows["version"] == len(rows(source.url, ["version"])["version"]) > 0


def test_a_snapshot_alone_is_enough(source: Source) -> None:
    source.story(4, "", "Enabled", steps=15)
    take_snapshot()
    for name in source.journal():
        source.forget(name)

    report = source.rebuild()

    source.check()
    assert report.changes == 0


def test_changes_alone_are_enough(source: Source) -> None:
    source.story(5, "Enabled", steps=30)

    report = source.rebuild()

    source.check()
    assert len(source.journal("snap")) == 1
    assert report.changes > 30


def test_what_was_deleted_stays_deleted(source: Source) -> None:
    bucket = source.bucket("Enabled")
    source.do(bucket, "put", "kept", b"1")
    gone = source.do(bucket, "put", "gone", b"2")
    take_snapshot()
    source.do(bucket, "delete", "gone", gone.version_id)
    late = source.do(bucket, "put", "late", b"3")
    source.do(bucket, "delete", "late", late.version_id)
    copy_changes()

    source.rebuild()

    assert [row["key"] for row in rows(source.target, ["version"])["version"]] == ["kept"]
    source.check()


def test_an_overwritten_version_of_an_unversioned_bucket_does_not_come_back(source: Source) -> None:
    bucket = source.bucket("")
    for content in (b"1", b"22", b"333"):
        source.do(bucket, "put", "key", content)
        copy_changes()

    source.rebuild()

    assert [row["size"] for row in rows(source.target, ["version"])["version"]] == [3]
    source.check()


def test_uploads_that_were_forgotten_stay_forgotten(source: Source) -> None:
    source.story(10, "Enabled", steps=60)
    assert stale_uploads.forget_completed(-3600, 1) == 1
    copy_changes()

    source.rebuild()

    source.check()


def test_any_three_drives_of_the_journal_may_be_missing(source: Source) -> None:
    source.story(6, "Enabled", steps=15)
    missing = tuple(source.holders()[:3])

    report = source.rebuild(without=missing)

    source.check()
    assert len(report.drives_missing) == 3
    with psycopg.connect(source.target) as opened:
        gone = opened.execute("SELECT id FROM drive WHERE state = 'gone' ORDER BY id").fetchall()
    assert [row[0] for row in gone] == sorted(missing)


def test_uploads_go_with_their_bucket(source: Source) -> None:
    bucket = source.bucket("")
    found = source.do(bucket, "look")
    source.run(uploads.begin(bucket))
    copy_changes()
    control.delete(found.bucket.id)
    copy_changes()

    report = source.rebuild()

    source.check()
    assert report.not_placed == {}


def test_a_folder_that_cannot_be_read_is_damage_of_one_drive(source: Source) -> None:
    accounts.create_tenant("alice")
    copy_changes()
    paths = spill(source.storage, source.below / "bad")
    folder = paths[source.holders()[0]] / "journal"
    shutil.rmtree(folder)
    folder.write_text("not a folder")

    report = rebuild(source.target, list(paths.values()))

    source.check()
    assert [told.split(": ")[1] for told in report.shards_damaged] == ["journal"]


def test_a_database_with_rows_is_refused(source: Source) -> None:
    with psycopg.connect(source.target) as opened:
        opened.execute("INSERT INTO zone (name) VALUES ('somewhere')")

    with pytest.raises(ConfigurationError, match="not empty"):
        source.rebuild()


def test_without_drives_there_is_nothing_to_rebuild_from(source: Source) -> None:
    with pytest.raises(ConfigurationError, match="No drive"):
        rebuild(source.target, [])


def test_a_drive_of_another_cluster_is_passed_over(source: Source) -> None:
    paths = spill(source.storage, source.below)
    format_drive_for(uuid4(), paths[1])

    report = rebuild(source.target, list(paths.values()))

    source.check()
    assert report.drives_found == 11
    assert [told.split(":")[0] for told in report.directories_refused] == [str(paths[1])]


def test_a_drive_that_is_still_served_is_refused(source: Source) -> None:
    paths = spill(source.storage, source.below)
    with lock_of(paths[1]), pytest.raises(ConfigurationError, match="daemon"):
        rebuild(source.target, list(paths.values()))


def test_secrets_open_with_the_master_key_and_the_report_says_when_it_is_missing(
    source: Source, tmp_path: Path
) -> None:
    accounts.create_tenant("alice")
    copy_changes()

    with configuration.override(crypto={"master_key_file": tmp_path / "lost.key"}):
        report = source.rebuild()

    assert "put the master key back" in report.secrets
    source.check()


def test_keys_nobody_can_open_are_left_out_on_request(source: Source) -> None:
    accounts.create_tenant("alice")
    copy_changes()

    report = rebuild(
        source.target, list(spill(source.storage, source.below).values()), without_keys=True
    )

    assert report.secrets == "there are no access keys"
    assert rows(source.target, ["access_key"]) == {"access_key": []}


def test_the_node_key_is_made_for_the_drives_cluster_when_it_is_lost(source: Source) -> None:
    report = source.rebuild()

    key_file = configuration.config().nodes.key_file
    assert str(keyfile.load(key_file).cluster) == report.cluster
    assert any("new node key" in note for note in report.notes)


def test_nodes_can_register_with_a_node_key_that_the_journal_does_not_name(source: Source) -> None:
    with psycopg.connect(source.url) as database:
        database.execute("UPDATE node SET key_fingerprint = 'lost', address = address || '0'")
    source.story(8, "Enabled", steps=1)
    source.rebuild()

    key = keyfile.load(configuration.config().nodes.key_file)
    with psycopg.connect(source.target) as database:
        found = database.execute("SELECT DISTINCT key_fingerprint FROM node").fetchall()
    assert found == [(key.fingerprint,)]


def test_a_rebuilt_database_goes_on(source: Source) -> None:
    """Sequences are above everything that was; its own journal begins with a snapshot."""
    source.story(8, "Enabled", steps=15)
    before = {
        name: statements.rows(f"SELECT last_value FROM {name}")[0][0]
        for name in ("version_seq", "revision_seq", "change_id_seq", "layout_epoch_seq")
    }
    numbers = [*source.journal(), *source.journal("snap")]

    source.rebuild()

    with psycopg.connect(source.target) as opened:
        for name, value in before.items():
            [now] = opened.execute(f"SELECT nextval('{name}')").fetchone()
            assert now > value, name
        epoch = "SELECT access_epoch() > 1, tgenabled FROM pg_trigger WHERE tgname = 'access_epoch'"
        assert opened.execute(epoch).fetchall() == [(True, "A")] * 4
        opened.execute("INSERT INTO zone (name) VALUES ('new')")
        journaled = "SELECT body #>> '{row,name}' FROM change WHERE body ->> 'table' = 'zone'"
        assert opened.execute(journaled).fetchall() == [("new",)]
    with session.pointed_at(source.target):
        copy_changes()
        copy_changes(SNAPSHOT)
    assert max(source.journal("snap")).number > max(name.number for name in numbers)


def test_the_command_tells_people_what_came_back_and_what_did_not(source: Source) -> None:
    accounts.create_tenant("alice")
    copy_changes()
    paths = spill(source.storage, source.below / "told")
    given = [word for path in list(paths.values())[:-1] for word in ("--drive", str(path))]
    out = StringIO()

    with session.pointed_at(source.target):
        call_command("rebuild", *given, stdout=out)

    assert "Rows: tenant 1, account_user 1, access_key 1" in out.getvalue()
    assert "Access keys: open with this home's master key." in out.getvalue()
    assert "Missing drives:\n  12: " in out.getvalue()


def test_the_command_refuses_in_a_sentence(source: Source, tmp_path: Path) -> None:
    with session.pointed_at(source.target), pytest.raises(CommandError, match="No drive was found"):
        call_command("rebuild", "--drive", str(tmp_path), "--json")


@pytest.mark.parametrize("journal", ["journal-1", "journal-1-moved", "journal-1-tiers"])
@pytest.mark.parametrize("snapshot", ["newest", "older"])
def test_the_journal_an_earlier_version_wrote_is_rebuilt(
    django_db_blocker: session.Blocker, tmp_path: Path, journal: str, snapshot: str
) -> None:
    """`tests/golden` keeps journals with every kind of change; later versions must read them."""
    drive = tmp_path / "drive"
    (drive / "journal").mkdir(parents=True)
    files = sorted((GOLDEN / journal).glob("*-*"))
    newest = max(file for file in files if file.suffix == ".snap")
    for file in files:
        if snapshot == "newest" or file != newest:
            shutil.copy(file, drive / "journal")
    format_drive_for(parse_header(newest.read_bytes()).cluster, drive)

    with (
        session.current().fresh_database(django_db_blocker) as url,
        configuration.override(nodes={"key_file": tmp_path / "node.key"}),
    ):
        report = rebuild(url, [drive])
        found = rows(url)

    for table, expected in json.loads((GOLDEN / journal / "rows.json").read_text()).items():
        # Columns that were added since are not compared.
        assert len(found[table]) == len(expected), table
        for row in expected:
            assert any(row.items() <= other.items() for other in found[table]), (table, row)
    assert report.unknown_kinds == {}
