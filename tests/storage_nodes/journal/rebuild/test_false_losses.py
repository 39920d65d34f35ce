"""A short pack's record is not recorded as lost while a tier, a host or a drive may have it."""

import asyncio
import errno
import io
import os
import shutil
import socket
import threading
from contextlib import contextmanager
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest
import urllib3
from aiohttp import web, web_fileresponse

from objects.services.tiers import control, moves, restore
from objstore_core.base.config import config
from objstore_core.base.errors import ConfigurationError, DataLost
from objstore_core.base.names import new_id
from objstore_core.django_helpers import statements
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.journal.rebuild import directories, history, remote, salvage, server, shards
from storage_nodes.node import keyfile
from tests.support.drives import SealedPack, ask, forget, located
from tests.support.namespace import acting
from tests.support.older_drives import copy_drives, cut, reconcile
from tests.support.small_faults import fail_lookups
from tests.support.work import perform
from workers.handlers.integrity.repair import repair
from workers.handlers.segments.encode import encode

LOST = "SELECT version_id FROM lost_extents()"


def restored_in_a_short_pack(source, tier):
    """A bucket whose `key` is in a tier, and drives that lack the end of its restored copy."""
    control.add("GLACIER", backend="filesystem", options={"location": str(tier)}, actor="test")
    space, pack = source.bucket(""), SealedPack(source.storage, [5000, 6000])
    record, content = list(pack.payloads.items())[-1]
    source.run(space.put("key", content, storage_class="GLACIER"))
    assert source.run(moves.transition(space.store, source.do(space, "look", "key")))
    source.run(
        restore.request(space.store, *acting(source.do(space, "look", "key")), "key", None, 1)
    )
    assert source.run(moves.update_restore(space.store, source.do(space, "look", "key")))
    forget(version := statements.one("SELECT id FROM version"))
    ask("UPDATE extent SET version_id = %s WHERE version_id = %s RETURNING id", version, record)
    paths = copy_drives(source)
    cut(paths, pack, located(version)[1] + 100, pack.drives)
    return space, content, paths


def test_a_version_is_not_lost_while_its_remote_copy_is_intact(source, tmp_path):
    space, content, paths = restored_in_a_short_pack(source, tmp_path / "tier")

    segments = reconcile(source, paths)

    assert (ask(LOST), ask(shards._UNREADABLE, segments)) == ([], [(0,)])
    space.segments.read = AsyncMock(side_effect=DataLost)  # as for a recorded loss
    assert source.do(space, "get", "key") == content
    statements.changed("UPDATE remote_copy SET problem = 'missing'")
    assert ask(LOST) == ask("SELECT id FROM version")


def whole_only_on_drive_3(source):
    pack = SealedPack(source.storage, [5000, 6000])
    paths = copy_drives(source)
    cut(paths, pack, located(list(pack.payloads)[-1])[1], [1, 2])
    return paths


def test_a_read_that_times_out_is_no_loss(source, monkeypatch):
    paths, real = whole_only_on_drive_3(source), Path.open

    def failing(path, *arguments, **options):
        if path.is_relative_to(paths[3] / "shards"):
            raise OSError(errno.ETIMEDOUT, "Connection timed out")
        return real(path, *arguments, **options)

    monkeypatch.setattr(Path, "open", failing)

    assert (reconcile(source, paths), ask(LOST)) == ([], [])


def test_a_directory_that_cannot_be_listed_is_not_taken_for_an_empty_one(source, monkeypatch):
    paths = whole_only_on_drive_3(source)
    fail_lookups(monkeypatch, paths[3] / "shards")

    with pytest.raises(OSError, match="Input/output"):
        reconcile(source, paths)

    assert ask(LOST) == []


def test_a_silent_host_is_not_taken_for_an_empty_one(source, monkeypatch):
    paths = whole_only_on_drive_3(source)
    (*local, last), _ = directories.open_all([paths[1], paths[2], paths[3]])
    monkeypatch.setattr(remote, "_TIMEOUT", urllib3.Timeout(0.2))
    with socket.create_server(("127.0.0.1", 0)) as silent:
        host = remote.RemoteHost(f"http://127.0.0.1:{silent.getsockname()[1]}", bytes(32))
        far = remote.RemoteDirectory(host, last.cluster, last.drive, str(last.path))
        monkeypatch.setattr(directories, "open_all", lambda _: ([*local, far], {}))

        with host.downloads:
            with pytest.raises(ConfigurationError, match="timed out"):
                reconcile(source, paths)

            last.survey()  # this time, the host falls silent only after its survey
            far.shards, far.trashed, far.damaged, far.survey = last.shards, {}, {}, lambda: None
            assert (reconcile(source, paths), ask(LOST)) == ([], [])


@pytest.mark.parametrize("deleted_later", [0, 1])
def test_a_coded_layout_that_an_older_database_lacks_is_taken(source, deleted_later):
    pack = SealedPack(source.storage, [5000, 70_000])
    columns = "layout, state, epoch, drives, size, confirmed, cell_size, stored_size"
    statements.changed("CREATE TEMP TABLE older AS TABLE segment")
    perform(encode, pack.id)
    encoded = ask(f"SELECT {columns} FROM segment")
    statements.changed(f"UPDATE segment SET ({columns}) = (SELECT {columns} FROM older)")
    statements.changed("DELETE FROM retired_layout")
    lost = [(new_id(),)] * deleted_later
    for (version,) in lost:  # a record behind the coded layout's end
        statements.changed(
            "INSERT INTO extent"
            ' (version_id, position, segment_id, "offset", record_size, skip, length)'
            " SELECT %s, 0, id, size, 9, 0, 9 FROM segment",
            version,
        )
    paths = copy_drives(source)
    for index, drive in enumerate(pack.drives):
        os.truncate(paths[drive] / ShardName(pack.id, 1, index).path, 20_000)

    assert (len(reconcile(source, paths)), ask(LOST)) == (deleted_later, lost)
    assert ask(f"SELECT {columns} FROM segment WHERE id = %s", pack.id) == encoded
    assert len(list(source.below.glob(f"*/quarantine/**/*{pack.id.hex}*"))) == 3


def whole_only_on_drive_4(source):
    """The database knows only the three short copies."""
    pack, drives = SealedPack(source.storage, [5000, 70_000]), source.storage.everything
    names = [ShardName(pack.id, 1, index) for index in range(3)]
    drives[4].shards[names[0]] = bytearray(drives[1].shards[names[0]])
    for name, drive in zip(names, pack.drives, strict=True):
        del drives[drive].shards[name][20_000:]
    return pack, names


def fail_reads_of_records(monkeypatch, drive_path):
    def lacks_record(copy, *record):
        return None if copy.is_relative_to(drive_path) else salvage.lacks_record(copy, *record)

    monkeypatch.setattr(shards, "lacks_record", lacks_record)


@pytest.mark.parametrize("times_out", [False, True])
def test_a_whole_copy_on_another_drive_is_taken_and_completes_the_short_ones(
    source, monkeypatch, times_out
):
    (pack, names), drives = whole_only_on_drive_4(source), source.storage.everything
    paths = copy_drives(source)
    if times_out:
        fail_reads_of_records(monkeypatch, paths[4])

    assert (reconcile(source, paths), ask(LOST)) == ([], [])

    perform(repair, pack.id)
    [(holders,)] = ask("SELECT drives FROM segment")
    assert holders[0] == 4
    assert all(
        len(drives[at].shards[name]) > 75_000 for at, name in zip(holders, names, strict=True)
    )


def test_an_unreadable_copy_is_quarantined_and_does_not_replace_the_only_other(source, monkeypatch):
    pack, names = whole_only_on_drive_4(source)
    for drive in (2, 3):
        source.storage.everything[drive].shards.clear()
    paths = copy_drives(source)
    fail_reads_of_records(monkeypatch, paths[4])

    reconcile(source, paths)

    assert ask(LOST) == [(list(pack.payloads)[-1],)]
    assert ask("SELECT drives[1] FROM segment WHERE id = %s", pack.id) == [(1,)]
    assert (paths[4] / "quarantine" / shards.REPLACED / str(names[0])).stat().st_size > 75_000


def test_a_replaced_copy_that_cannot_be_quarantined_is_kept_in_place(source):
    pack, names = whole_only_on_drive_4(source)
    paths = copy_drives(source)
    (paths[1] / "quarantine").touch()  # no folder can be made

    assert reconcile(source, paths) == []

    assert ask("SELECT segment_id, epoch, drive, path FROM kept_shard") == [
        (pack.id, 1, 1, names[0].path)
    ]


@contextmanager
def on_another_host(monkeypatch, path):
    """`open_all` finds this drive through `rebuild --serve`, which runs in a thread."""
    settings, apps, open_all = config().nodes, [], directories.open_all
    secret = keyfile.load_or_create(settings.key_file).secret
    monkeypatch.setattr(web, "run_app", lambda app, **_: apps.append(app))
    server.serve([path], settings, print)
    loop, runner = asyncio.new_event_loop(), web.AppRunner(apps.pop())
    loop.run_until_complete(runner.setup())
    loop.run_until_complete(web.TCPSite(runner, "127.0.0.1", 0).start())
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    host = remote.RemoteHost(f"http://127.0.0.1:{runner.addresses[0][1]}", secret)
    monkeypatch.setattr(
        directories, "open_all", lambda paths: (open_all(paths)[0] + host.directories(), {})
    )
    try:
        with host.downloads:
            yield host
    finally:
        asyncio.run_coroutine_threadsafe(runner.cleanup(), loop).result()
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()


def make_unreadable(monkeypatch, file, offset):
    """Reads that reach this offset fail, as at a bad sector."""
    real = Path.open

    class BadSector(io.FileIO):
        def read(self, size=-1):
            if size < 0 or self.tell() <= offset < self.tell() + size:
                raise OSError(errno.EIO, os.strerror(errno.EIO))
            return super().read(size)

    def opened(path, *arguments, **options):
        return BadSector(path) if path == file else real(path, *arguments, **options)

    monkeypatch.setattr(Path, "open", opened)
    monkeypatch.setattr(web_fileresponse, "NOSENDFILE", True)


@pytest.mark.parametrize("has_bad_sector", [False, True])
def test_a_whole_copy_on_another_host_is_taken(source, monkeypatch, has_bad_sector):
    pack, names = whole_only_on_drive_4(source)
    paths = copy_drives(source)
    if has_bad_sector:
        make_unreadable(monkeypatch, paths[4] / names[0].path, 6000)

    with on_another_host(monkeypatch, paths.pop(4)):
        assert (reconcile(source, paths), ask(LOST)) == ([], [])

    assert ask("SELECT drives FROM segment WHERE id = %s", pack.id) == [([4, 2, 3],)]
    assert (paths[1] / "quarantine" / shards.REPLACED / str(names[0])).exists()


def test_a_bad_sector_in_another_hosts_journal_costs_only_that_copy(source, monkeypatch):
    paths, [snapshot] = copy_drives(source), source.journal("snap")
    far = next(number for number, path in paths.items() if (path / snapshot.path).exists())
    make_unreadable(monkeypatch, paths[far] / snapshot.path, 100)

    with on_another_host(monkeypatch, paths.pop(far)):
        found = history.find(directories.open_all(list(paths.values()))[0])

    assert (found.snapshot.name, found.gaps) == (snapshot, [])


def test_a_wrong_permission_on_another_host_is_no_bad_sector(source, monkeypatch):
    _, names = whole_only_on_drive_4(source)
    paths, real = copy_drives(source), Path.open

    def opened(path, *arguments, **options):
        if path == paths[4] / names[0].path:
            raise PermissionError(errno.EACCES, os.strerror(errno.EACCES))
        return real(path, *arguments, **options)

    monkeypatch.setattr(Path, "open", opened)

    with on_another_host(monkeypatch, paths[4]) as host, pytest.raises(ConfigurationError):
        host.directories()[0].file(names[0])


def test_a_download_that_breaks_off_is_no_bad_sector(source, monkeypatch):
    _, names = whole_only_on_drive_4(source)
    paths = copy_drives(source)
    monkeypatch.setattr(web.FileResponse, "_sendfile", AsyncMock(side_effect=ConnectionResetError))

    with on_another_host(monkeypatch, paths[4]) as host, pytest.raises(ConfigurationError):
        host.directories()[0].file(names[0])


def test_another_host_says_whether_it_can_list_a_journal(source, monkeypatch):
    path = whole_only_on_drive_3(source)[3]
    shutil.rmtree(path / "journal", ignore_errors=True)
    with on_another_host(monkeypatch, path) as host:
        [far] = host.directories()
        assert far.can_list_journal()

        (path / "journal").touch()
        assert (far.journal(), far.can_list_journal()) == ([], False)

        monkeypatch.setattr(server, "_run", Mock(side_effect=web.HTTPBadRequest()))
        assert far.can_list_journal()  # an earlier release
