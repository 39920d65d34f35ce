"""A drive that takes nothing holds up neither the loop that writes to it nor another drive, nor the
journal.

A frozen file system makes every writer wait at once; one whose device hangs, where it comes to it:
at its journal, at a full queue. Where loop mounts are not allowed these tests are skipped, and a
warning says why.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterator
from contextlib import contextmanager
from mmap import mmap
from pathlib import Path
from uuid import uuid4

import psycopg
import pytest

from objstore_core.base import config as configuration
from objstore_core.base.io import bridge
from objstore_core.django_helpers import statements
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.journal import files as journal_files
from tests.support import power
from tests.support.journals import begin, change, copy_changes
from tests.support.nodes import RunningNode, make_known, opened
from tests.support.power import FileSystem
from workers.helpers import storage as worker_storage
from workers.helpers.storage import ClusterStorage

pytestmark = pytest.mark.cluster

SIZE = 64 << 10
# How long background work waits for a drive, and the most a round of the journal may take with one
# that hangs: a request to its node, a flush, and what is in no hurry on a busy machine.
PATIENCE_S = 1.0
ROUND_S = 6.0
ROUNDS = 4
# Longer than any turn of the loop that does not wait for a drive.
TURN_S = 5.0


@pytest.mark.parametrize("uncached", [False, True])
async def test_a_frozen_file_system_holds_up_neither_the_loop_nor_another(disk, tmp_path, uncached):
    content = [memoryview(mmap(-1, SIZE))]
    name = ShardName(uuid4(), 1, 0)
    with node_with(disk, tmp_path) as node:
        async with opened(node, 0) as first, opened(node, 1) as second:
            hung = await first.create(name, purpose="pack", uncached=uncached)
            well = await second.create(name, purpose="pack", uncached=uncached)
            with disk.frozen():
                waiting = asyncio.create_task(hung.write(0, content, sync=True))
                async with asyncio.timeout(TURN_S):
                    await well.write(0, content, sync=True)
                assert not waiting.done()
            await waiting
            await hung.close()


def test_the_journal_goes_on_while_one_of_its_drives_hangs(database: str, tmp_path: Path) -> None:
    power.need("ext4")
    with (
        power.file_system("ext4") as outer,
        outer.device("ext4") as disk,
        node_with(disk, tmp_path) as node,
        drives_of(node, database) as drives,
    ):
        begin()
        took = []
        with outer.frozen():
            for _ in range(ROUNDS):
                change()
                since = time.monotonic()
                copy_changes()
                took.append(time.monotonic() - since)
            silent = [drive.id for drive in drives.silent()]
        copied = statements.rows(
            "SELECT count(*) FROM change, journal_state s WHERE change.id > s.id"
        )
        files = worker_storage.run(journal_files.listed(drives.stores))

    assert max(took) < ROUND_S
    assert silent == [1]
    assert copied == [(0,)]
    assert [len(held) for name, held in sorted(files.items()) if name.kind == "jrn"] == [3] * ROUNDS


@contextmanager
def node_with(disk: FileSystem, home: Path) -> Iterator[RunningNode]:
    """A node of as many drives as the journal takes, the first of them on that file system."""
    first = home / "drives" / "node-1" / "drive-1"
    first.parent.mkdir(parents=True)
    first.symlink_to(disk.root)
    node = RunningNode(home, drives=journal_files.COPIES.width)
    try:
        node.start()
        yield node
    finally:
        node.kill()


@contextmanager
def drives_of(node: RunningNode, database: str) -> Iterator[ClusterStorage]:
    """The node's drives, as those of this process's background work."""
    with psycopg.connect(database, autocommit=True) as rows:
        assert make_known(rows, node) == [1, 2, 3, 4]
    settings = {"key_file": node.home / "keys" / "node.key", "request_timeout_s": PATIENCE_S}
    with configuration.override(nodes=settings, jobs={"drive_timeout_s": PATIENCE_S}):
        opened = ClusterStorage()
        worker_storage.install(opened)
        try:
            yield opened
        finally:
            worker_storage.install(None)
            bridge.run(opened._inventory.close())
