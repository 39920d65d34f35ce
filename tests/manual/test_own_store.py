"""The pages that start, stop or reconfigure a store."""

import pytest

from tests.manual.examples import examples
from tests.manual.terminal import open_terminal

pytestmark = [pytest.mark.cluster, pytest.mark.extended]


@pytest.mark.parametrize(
    "page",
    [
        "how-to/backups.md",
        "how-to/recovery.md",
        pytest.param("how-to/copy-and-move.md", marks=pytest.mark.extended),
    ],
)
def test_the_object_is_back_after_the_database_is_restored(page):
    prepare, restore, check = examples(page)
    with open_terminal() as terminal:
        terminal.getting_started()
        terminal.run(prepare)
        terminal.store.stop()
        terminal.run(restore)
        terminal.store.start()
        terminal.run(check)


def test_a_drive_is_added_and_retired():
    with open_terminal() as terminal:
        terminal.getting_started()
        terminal.run(*examples("how-to/drives.md"))


def test_a_store_starts_with_a_small_memory_budget():
    start, check = examples("how-to/small-host.md")
    with open_terminal(home="srv/objstore") as terminal:
        terminal.store.skip_migrations()
        terminal.start(start)
        terminal.run(check)


def test_a_store_starts_like_minio():
    start, check = examples("minio-server.md")
    with open_terminal() as terminal:
        terminal.start(start, wait=False)
        # Only now, because the test's log goes to the home, which must be empty at the start.
        terminal.store.home = terminal.directory / "srv" / "data"
        terminal.store.wait_until_ready()
        terminal.run(check, *examples("how-to/one-disk.md"))


def test_a_store_serves_https():
    start, check = examples("how-to/tls.md")
    with open_terminal() as terminal:
        terminal.store.skip_migrations()
        terminal.start(start, wait=False)
        terminal.run(check)


def test_a_store_uses_the_readers_servers(database, redis_url):
    export, start, check = examples("how-to/database.md")
    with open_terminal() as terminal:
        terminal.replacements |= {
            "postgresql://objstore:PASSWORD@db.example.org/objstore": database,
            "redis://:PASSWORD@redis.example.org:6379/0": redis_url,
        }
        terminal.run(export)
        for name in ("DATABASE_URL", "REDIS_URL"):
            terminal.store.configure(name, terminal.environment[name])
        terminal.start(start)
        terminal.run(check)

        assert not (terminal.store.home / "postgresql").exists()
