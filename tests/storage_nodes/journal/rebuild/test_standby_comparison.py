"""A standby with the store's schema is compared with the journal."""

import shutil
import subprocess
import tempfile
from functools import partial
from pathlib import Path

import psycopg
import pytest

from objstore_core.django_helpers import statements
from objstore_site.embedded import programs
from objstore_site.embedded.postgres import EmbeddedPostgres
from storage_nodes.journal.checking import database, standby
from tests.support.journals import copy_changes
from tests.support.older_pages import silently
from workers.handlers.integrity.scrub_metadata import scrub_standby

pytestmark = pytest.mark.extended


@pytest.fixture
def connect(source):
    with tempfile.TemporaryDirectory() as directory, database.connect() as primary:
        (top := Path(directory)).chmod(0o755)
        settings = {"fsync": "off", "max_connections": "300"}
        server = EmbeddedPostgres(top / "data", top / "run", settings=settings)
        clone = [programs.postgresql(None) / "pg_basebackup", "-RN", "-cfast", "-D", server.data]
        subprocess.run([*clone, "-h", primary.info.host, "-U", primary.info.user], check=True)
        [(original,)] = primary.execute("SHOW data_directory")
        for path in (server.data, *server.data.rglob("*")):
            shutil.chown(path, Path(original).stat().st_uid)
        server.start()
        yield partial(psycopg.connect, server.url(primary.info.dbname), autocommit=True)
        server.stop()


@pytest.mark.parametrize(
    "change",
    ["DELETE FROM version WHERE key = 'a'", "ALTER FUNCTION has_revived_session RENAME TO other"],
    ids=["a replicated difference", "the schema of another release"],
)
def test_what_the_primary_fails_too_is_left_to_its_own_check(source, connect, change, monkeypatch):
    monkeypatch.setattr(standby, "_CONFIRM_AFTER_S", 0)
    monkeypatch.setattr("workers.handlers.integrity.scrub_metadata.SHARE_OF_TIME", 1)
    source.do(source.bucket("Enabled"), "put", "a", b"data")
    copy_changes()
    scrub_standby(connect)
    silently(change)

    try:
        with pytest.raises(standby.StandbyBehind, match="primary fails"):
            scrub_standby(connect)
    finally:
        if "RENAME" in change:
            silently("ALTER FUNCTION other RENAME TO has_revived_session")

    assert statements.one("SELECT count(*) FROM job WHERE family = 'scrub_metadata'") == 1
