"""What stops the store in a real journal, and how it serves again if those drives are lost."""

import psycopg
import pytest

from buckets import control
from objstore_core.base.errors import ConfigurationError
from objstore_core.django_helpers import statements
from objstore_core.tenants import credentials
from objstore_site.recovery import procedure
from storage_nodes.journal import newer_rules
from tests.support.journals import copy_changes
from workers.handlers.journaling import returned_drive
from workers.helpers.storage import run


def test_a_revocation_restricts_and_a_new_key_or_bucket_does_not(source):
    def restrictions():
        copy_changes()
        return {
            entry.xid
            for store in source.storage.everything.values()
            for name in run(newer_rules.unknown_files(store, 0))
            if name.kind == "jrn"
            for entry in run(newer_rules.entries_of(store, name))
            if newer_rules.may_restrict(entry, lambda _: True)
        }

    user = credentials.find_key(source.bucket("").access_key).user
    before = restrictions()
    key = credentials.issue_key(user)
    control.create(user.tenant_id, "another", region="")
    assert restrictions() == before

    credentials.disable(key.access_key)
    assert restrictions() > before


def test_a_revocation_stops_the_store_until_it_is_merged_whatever_the_marks_say(source, copy):
    bucket = source.bucket("")
    copy.fork()
    known = statements.one("SELECT number FROM journal_state")
    credentials.disable(bucket.access_key)
    copy_changes()
    stores = list(source.storage.everything.values())

    def stops_the_store(store):
        steps = returned_drive._search(store, known, 1 << 60, 0)
        try:
            while True:
                next(steps)
        except StopIteration as end:
            return end.value

    with copy.in_copy():
        assert any(map(stops_the_store, stores))

    copy.recover(without=(3, 6, 9, 12))

    with copy.in_copy():
        assert not any(map(stops_the_store, stores))
        assert not statements.one("SELECT bool_or(enabled) FROM access_key")


def test_only_discarding_ends_a_refusal_whose_drives_are_lost(copy):
    copy.fork(recovered=True)
    copy.sql("UPDATE drive_coverage SET state = 'ahead', has_newer_rules = true")

    def is_needed(**plan):
        with psycopg.connect(copy.source.target) as connection:
            wanted = procedure.Plan(cause=procedure.RECONCILE, **plan)
            return procedure.is_needed(connection, [], wanted)

    with pytest.raises(ConfigurationError, match="--discard"):
        is_needed()
    assert is_needed(discards=True)

    copy.recover(discards=True, without=(3, 6, 9, 12))

    assert copy.sql("SELECT history_is_outdated(), may_collect()") == [(False, False)]
    assert not is_needed()
