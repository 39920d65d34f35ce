"""An empty database into which drives are rebuilt, at a tenth of the cost of another start."""

import os
import subprocess
import sys
from contextlib import contextmanager, suppress
from importlib import import_module

import django

from objstore_core.base.config import override
from objstore_site.embedded.postgres import EmbeddedPostgres
from objstore_site.home.drives import all_drives

_STATE = """
SELECT ARRAY(SELECT (id, key, etag, lock_hold, encryption)::text FROM version ORDER BY 1),
       ARRAY(SELECT (version_id, part_id, position, length)::text FROM extent ORDER BY 1),
       ARRAY(SELECT (id, enabled, secret)::text FROM access_key ORDER BY 1),
       ARRAY(SELECT (bucket_id, kind, body)::text FROM bucket_document ORDER BY 1)
"""


class _RolledBack(Exception):
    pass


@contextmanager
def running(work):
    """Yields its URL."""
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "objstore_site.settings")
    django.setup()
    server = EmbeddedPostgres(work / "spare", work / "sockets", settings={"fsync": "off"})
    server.start()
    try:
        server.provide_database()
        variables = os.environ | {"DATABASE_URL": server.url(), "OBJSTORE_HOME": str(work / "home")}
        subprocess.run([sys.executable, "manage.py", "migrate", "-v0"], env=variables, check=True)
        yield server.url()
    finally:
        server.stop()


def check_rebuild(store, url):
    """Stop the store. Its drives alone must give the objects, keys and policies that it had."""
    expected = store.sql(_STATE)
    store.stop()

    def compare(connection, journal, report):
        assert connection.execute(_STATE).fetchall() == expected
        assert (report.versions_unreadable, report.gaps) == (0, [])
        raise _RolledBack

    rebuilding = import_module("storage_nodes.journal.rebuild.rebuilding")
    with override(nodes={"key_file": store.home / "keys/node.key"}), suppress(_RolledBack):
        rebuilding.rebuild(url, all_drives(store.home), finishers=[compare])
