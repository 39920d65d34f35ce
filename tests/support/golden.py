"""Opening the stores that earlier releases wrote, which `tests/golden` keeps as archives."""

import fcntl
import tarfile
from contextlib import contextmanager

import psycopg
import pytest
from botocore.exceptions import ClientError

from objstore_site.embedded.postgres import EmbeddedPostgres, create_database
from tests.support.directories import store_directory
from tests.support.local_store import LocalStore
from tests.support.repository import REPOSITORY

JOURNALED = """
SELECT FROM journal_state s WHERE snapshot IS NOT NULL AND origin = journal_origin()
   AND NOT EXISTS (SELECT FROM change c WHERE (c.xid, c.id) > (s.xid, s.id))
"""


@contextmanager
def unpacked(release, settings):
    with store_directory() as home:
        with tarfile.open(REPOSITORY / "tests" / "golden" / f"store-{release}.tar.xz") as tar:
            tar.extraction_filter = getattr(tarfile, "data_filter", None)
            tar.extractall(home)
        store = LocalStore(home, settings)
        with open(__file__) as lock:
            # The archived hosts of clusters all listen on the same address.
            if any(home.glob("**/host.json")):
                fcntl.flock(lock, fcntl.LOCK_EX)
            try:
                yield store
                store.assert_no_alarm()
            finally:
                store.discard()


def restore_database(home):
    postgres = EmbeddedPostgres(home / "postgresql", home / "restore", log=home / "restore.log")
    postgres.start()
    try:
        create_database(postgres.url("postgres"), "objstore")
        with psycopg.connect(postgres.url()) as database:
            database.execute((home / "database.sql").read_bytes())
    finally:
        postgres.stop()


def rebuild(store):
    report = store.manage_json("rebuild")
    for problem in ("gaps", "not_placed", "unknown_kinds", "segments_lost", "shards_damaged"):
        assert not report[problem], problem
    store.start()


@contextmanager
def refused():
    with pytest.raises(ClientError) as raised:
        yield
    assert raised.value.response["ResponseMetadata"]["HTTPStatusCode"] == 403
