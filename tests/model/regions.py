"""Two regions in one process, each with its own database, journal and gateway."""

from contextlib import ExitStack, contextmanager
from functools import partial
from unittest.mock import patch

from django.db import connections

from objects import blocking
from objstore_core.base import config as configuration
from objstore_core.base.io import bridge
from storage_nodes.journal.rebuild.rebuilding import rebuild
from storage_nodes.node import keyfile
from tests.support import session
from tests.support.drives import MemoryStorage
from tests.support.front import serving, to_site
from tests.support.in_process.site import Site
from tests.support.journals import begin, copy_changes
from tests.support.namespace import store_in_memory
from tests.support.rebuilding import CLUSTER, register, spill
from workers.helpers import storage as worker_storage


class Region:
    """Django, the configuration and the jobs use it inside `entered`. Its front always answers."""

    def __init__(self, name, blocker, cleanup, directory):
        self.name, self._blocker, self._cleanup, self._directory = name, blocker, cleanup, directory
        self._drives, self._segments, self._rebuilds = MemoryStorage(), None, 0
        self._store_cleanup = cleanup.enter_context(ExitStack())
        keyfile.create(directory / "node.key", CLUSTER)
        self._url = self._new_database()
        self._open_store()
        with self.entered():
            register(self._drives)
            begin()
            self.api = self.site.new_tenant()
        self.front = cleanup.enter_context(serving(to_site(self._serve)))

    @contextmanager
    def entered(self):
        worker_storage.install(self._drives)
        keys = {"key_file": self._directory / "node.key"}
        try:
            with (
                session.pointed_at(self._url),
                configuration.override(nodes=keys),
                patch.object(blocking, "_stores", {}),
            ):
                blocking.install(self.site.store)
                yield self
        finally:
            worker_storage.install(None)

    def rebuild(self):
        """Lose the database once the journal has everything, and go on with a rebuilt one."""
        url = self._new_database()
        self._rebuilds += 1
        with self.entered():
            copy_changes()
            paths = spill(self._drives, self._directory / str(self._rebuilds))
            report = rebuild(url, list(paths.values()))
        assert not report.not_placed
        self._url = url
        self._open_store()
        self.api.site = self.site
        with self.entered():
            begin()

    def _new_database(self):
        return self._cleanup.enter_context(session.current().fresh_database(self._blocker))

    def _open_store(self):
        self._store_cleanup.close()
        with session.pointed_at(self._url):
            opening = store_in_memory()
            store, segments = bridge.run(opening.__aenter__())
            self._store_cleanup.callback(lambda: bridge.run(opening.__aexit__(None, None, None)))
            self.site = Site(store)
        _pin_threads(store, session.conninfo_to_dict(self._url)["dbname"])
        if self._segments is not None:
            segments._bytes = self._segments._bytes
        self._segments = segments

    def _serve(self, request):
        return self.site.send_s3(request)

    def close(self):
        self._store_cleanup.close()


def _pin_threads(store, database):
    """Keep the store's ORM threads on its database, whichever region is entered as they connect."""

    def pinned(function, *arguments):
        connection = connections["default"]
        connection.settings_dict = connection.settings_dict | {"NAME": database}
        return function(*arguments)

    for threads in (store._control, store._asking):
        threads.submit = partial(threads.submit, pinned)


@contextmanager
def two_regions(blocker, directory):
    with ExitStack() as cleanup:
        regions = []
        try:
            for name in ("east", "west"):
                (directory / name).mkdir()
                regions.append(Region(name, blocker, cleanup, directory / name))
            yield regions
        finally:
            for region in regions:
                region.close()
