"""Compares a member's database with its primary's, and merges the two."""

from contextlib import contextmanager

import psycopg

from objstore_core.django_helpers import statements
from objstore_site.recovery import procedure, stranded_changes
from objstore_site.recovery.stranded_changes import Origin
from storage_nodes.journal.rebuild.directories import open_all
from tests.support.journals import settle
from tests.support.rebuilding import spill


def compare(source, function, *arguments, **options):
    settle()
    with (
        psycopg.connect(source.url, options="-c timezone=UTC") as standby,
        psycopg.connect(source.target, autocommit=True) as primary,
    ):
        return function(standby, primary, *arguments, **options)


def needs_merge(source, origin=Origin.STANDBY, **options):
    return compare(source, stranded_changes.compare, origin, **options).needs_merge


def merge(source, origin):
    compare(source, stranded_changes.journal, compare(source, stranded_changes.compare, origin))
    take_in(source)


def take_in(source):
    source.storage.lost.clear()
    directories = open_all(list(spill(source.storage, source.below / "drives").values()))[0]
    with psycopg.connect(source.target, autocommit=True) as connection:
        procedure.run(connection, directories, procedure.Plan(cause=procedure.AUTOMATIC))


def journal_state():
    return statements.rows("SELECT number, xid::text, id FROM journal_state")[0]


def set_journal_state(state):
    statements.changed("UPDATE journal_state SET (number, xid, id) = (%s, %s::xid8, %s)", *state)


def stop_serving_the_journal(source):
    """Returns the drives that have it, as directories."""
    settle()
    paths = spill(source.storage, source.below / "own")
    holders = {number: path for number, path in paths.items() if (path / "journal").exists()}
    source.storage.lost |= set(holders)
    return open_all(list(holders.values()))[0]


@contextmanager
def uncommitted(key):
    """The copy lacks the changes of this key meanwhile."""
    statements.changed("CREATE TEMP TABLE hidden AS SELECT * FROM change WHERE key = %s", key)
    statements.changed("DELETE FROM change WHERE key = %s", key)
    yield
    statements.changed("INSERT INTO change TABLE hidden; DROP TABLE hidden")
