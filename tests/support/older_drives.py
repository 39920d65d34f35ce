"""Drives that are older than the database, and a reconcile with them."""

import psycopg

from objstore_site.recovery import comparison
from storage_nodes.formats.shard_file import HEADER_SIZE
from storage_nodes.journal.rebuild import directories
from storage_nodes.journal.rebuild.report import Report
from storage_nodes.journal.rebuild.shards import Reconciler
from tests.support.journals import copy_changes
from tests.support.rebuilding import spill


def copy_drives(source):
    copy_changes()
    return spill(source.storage, source.below)


def reconcile(source, paths):
    """The unreadable segments."""
    opened, _ = directories.open_all(list(paths.values()))
    directories.survey(opened)
    with psycopg.connect(source.url) as connection:
        return Reconciler(connection, opened, Report()).after_restore()


def are_older(source, paths):
    with psycopg.connect(source.url) as connection:
        return comparison.database_has_more(connection, directories.open_all([*paths.values()])[0])


def cut(paths, pack, offset, drives):
    for drive in drives:
        [file] = paths[drive].glob(f"shards/*/*/{pack.id.hex}.*")
        content = file.read_bytes()
        file.write_bytes(content[: HEADER_SIZE + offset].ljust(len(content), b"\0"))
