"""A destination whose database went back gets what it lacks from its source."""

from datetime import timedelta
from uuid import uuid4

import msgspec
import pytest
from django.core.management import CommandError, call_command
from django.db.models import F

from objstore_core.base import clock
from objstore_core.base.errors import BackupError, NotOwner
from objstore_core.django_helpers import statements
from objstore_core.jobs import instance
from objstore_core.jobs.models import Job, OutsidePlace, StoreInstance
from objstore_core.jobs.step import NotYet
from objstore_features.replication.formats.manifest import HISTORY_HEADER
from objstore_features.replication.models import Link, Selection, Tombstone, Transfer
from objstore_features.replication.transfers import links
from tests.support.commands import run_json
from tests.support.front import error, serving, to_site
from tests.support.in_process.new_cell import EARLIER, change_home
from tests.support.in_process.replicating import DELETES, link, own_remote, run, versions
from workers.handlers.replicas.replication_catch_up import replication_catch_up
from workers.helpers import outside

ALLOW = {"Effect": "Allow", "Action": "s3:*", "Resource": "*"}
NO_LISTING = {"Effect": "Deny", "Action": "s3:ListBucketVersions", "Resource": "*"}
_STATE = ("key", "is_marker", "is_latest", "etag", "tags", "lock_mode", "lock_until", "lock_hold")
_TABLES = {
    "extent": "version_id IN (SELECT id FROM version WHERE bucket_id = %s)",
    "version": "bucket_id = %s",
    "replication_tombstone": "bucket_id = %s",
}


class Pair:
    """A link through a remote, whose destination can be saved and taken back."""

    def __init__(self, api, s3, front, *denials, rule=DELETES):
        self.source, self.target = api.new_bucket("Enabled"), api.new_bucket("Enabled")
        for name in (self.source, self.target):
            lock = {"ObjectLockEnabled": "Enabled"}
            s3.put_object_lock_configuration(Bucket=name, ObjectLockConfiguration=lock)
        remote = own_remote(api.new_user(ALLOW, *denials), front)
        link(api, self.source, (f"arn:objstore:s3:{remote}::{self.target}", rule))
        self.link, self._s3 = Link.objects.get(), s3
        self._id = statements.one("SELECT id FROM bucket WHERE name = %s", self.target)
        begin_history()
        self.sync()

    def put(self, key):
        made = self._s3.put_object(Bucket=self.source, Key=key, Body=key.encode())
        return {"Bucket": self.source, "Key": key, "VersionId": made["VersionId"]}

    def put_there(self, key):
        """Needs a link back. Returns the address of the replica."""
        self._s3.put_object(Bucket=self.target, Key=key, Body=key.encode())
        run(self.target)
        replica = versions(self.source).get(key=key)
        return {"Bucket": self.source, "Key": key, "VersionId": replica.id.hex}

    def probe(self):
        list(replication_catch_up(str(self.link.id), None, None))

    def sync(self):
        run(self.source)
        self.probe()
        run(self.source)

    def save(self):
        run(self.source)
        self._saved = {
            table: statements.one(
                f"SELECT jsonb_agg(t)::text FROM {table} t WHERE {rows}", self._id
            )
            for table, rows in _TABLES.items()
        }

    def go_back(self):
        run(self.source)
        statements.changed("SET session_replication_role = replica")
        try:
            statements.changed("DELETE FROM listing_position")
            for table, rows in _TABLES.items():
                statements.changed(f"DELETE FROM {table} WHERE {rows}", self._id)
            for table, saved in self._saved.items():
                restored = f"SELECT * FROM jsonb_populate_recordset(NULL::{table}, %s::jsonb)"
                statements.changed(f"INSERT INTO {table} {restored}", saved)
        finally:
            statements.changed("RESET session_replication_role")
            statements.rows("SELECT reset_digests()")
        begin_history()


def begin_history():
    statements.changed("DELETE FROM journal_state")
    statements.changed(
        "INSERT INTO journal_state (lineage, origin, number) VALUES (%s, journal_origin(), 0)",
        uuid4(),
    )


def state(bucket):
    return list(versions(bucket).values_list(*_STATE))


@pytest.fixture
def front(site):
    Link.objects.all().delete()
    with serving(to_site(site.send_s3)) as front:
        yield front
    Link.objects.all().delete()
    Job.objects.filter(family="replication_catch_up").delete()
    statements.changed("DELETE FROM journal_state")


def test_a_home_without_handovers_selects_only_what_the_destination_has(api, s3, front):
    pair = Pair(api, s3, front)
    pair.put("there")
    pair.sync()
    pair.put("sent elsewhere")
    Transfer.objects.all().delete()
    versions(pair.source).update(replication="COMPLETED")
    change_home(pair.source, EARLIER)
    pair.link = Link.objects.get()

    pair.sync()

    assert [one.key for one in versions(pair.target)] == ["there"]
    selected = Selection.objects.get(link=pair.link)
    assert selected.version_id == versions(pair.source).get(key="there").id


def test_lost_versions_deletes_and_locks_are_sent_again(api, s3, front):
    pair, until = Pair(api, s3, front), clock.now() + timedelta(days=1)
    erased, held, released, stricter = map(pair.put, ("erased", "held", "released", "stricter"))
    pair.put("hidden")
    s3.put_object_legal_hold(**released, LegalHold={"Status": "ON"})
    s3.put_object_retention(**stricter, Retention={"Mode": "GOVERNANCE", "RetainUntilDate": until})
    pair.save()
    pair.put("new")
    s3.delete_object(**erased)
    s3.delete_object(Bucket=pair.source, Key="hidden")
    s3.put_object_legal_hold(**held, LegalHold={"Status": "ON"})
    s3.put_object_legal_hold(**released, LegalHold={"Status": "OFF"})
    compliance = {"Mode": "COMPLIANCE", "RetainUntilDate": until}
    s3.put_object_retention(**stricter, Retention=compliance, BypassGovernanceRetention=True)
    pair.go_back()
    assert state(pair.target) != state(pair.source)

    pair.sync()

    assert state(pair.target) == state(pair.source)
    assert Link.objects.get().report["problems"]["deleted"] == 1
    front.calls.clear()
    pair.sync()
    assert [call.method for call in front.calls] == ["GET", "GET"]


def test_what_was_done_at_the_destination_stays(api, s3, front):
    pair = Pair(api, s3, front)
    pair.put("deleted there")
    forgotten = pair.put("lost here")
    run(pair.source)
    replica = versions(pair.target).get(key="deleted there")
    s3.delete_object(Bucket=pair.target, Key=replica.key, VersionId=replica.id.hex)
    s3.put_object(Bucket=pair.target, Key="written there")
    # As if the source had gone back: it has neither the version nor a record of a delete.
    s3.delete_object(**forgotten)
    Transfer.objects.all().delete()
    Tombstone.objects.exclude(bucket_id=replica.bucket_id).delete()
    pair.save()
    pair.go_back()

    pair.sync()

    assert [row[0] for row in state(pair.target)] == ["lost here", "written there"]
    assert not Transfer.objects.exists()


def test_a_key_that_may_not_list_sends_everything_again(api, s3, front):
    pair = Pair(api, s3, front, NO_LISTING)
    pair.put("kept")
    pair.save()
    pair.put("lost")
    pair.go_back()

    pair.sync()

    assert state(pair.target) == state(pair.source)


def test_an_outage_during_the_comparison_only_delays_it(api, s3, front):
    pair, forward = Pair(api, s3, front), front.answer
    pair.save()
    pair.put("lost")
    pair.go_back()
    front.answer = lambda call: error(503) if "amendments" in call.query else forward(call)
    with pytest.raises(NotYet):
        pair.probe()
    front.answer = forward

    pair.sync()

    assert state(pair.target) == state(pair.source)


def test_peers_of_an_earlier_release_see_nothing_new(api, s3, front):
    pair, forward = Pair(api, s3, front), front.answer
    pair.put("one")
    run(pair.source)
    (entry,) = msgspec.json.decode(api.s3("GET", f"/{pair.target}?objstore-replica").body)
    assert len(entry) == 12

    def without_history(call):
        status, headers, body = forward(call)
        headers.pop(HISTORY_HEADER, None)
        return status, headers, body

    front.answer = without_history
    begin_history()
    front.calls.clear()
    pair.probe()
    assert (len(front.calls), Link.objects.get().report) == (1, None)


def test_the_schedule_asks_each_destination_now_and_then(api, s3, front):
    pair, jobs = Pair(api, s3, front), Job.objects.filter(family="replication_catch_up")
    assert jobs.delete()[0] == 1
    run(pair.source)
    assert not jobs.exists()

    Link.objects.update(probed=clock.now() - timedelta(minutes=6))
    run(pair.source)
    assert jobs.exists()


@pytest.mark.parametrize("is_sent", [True, False])
def test_a_lock_that_was_set_on_a_replica_is_sent_again_and_its_tags_are_not(
    api, s3, front, is_sent
):
    pair = Pair(api, s3, front, rule=DELETES | {"replica_modifications": is_sent})
    link(api, pair.target, (pair.source, {}))
    held, tagged = map(pair.put_there, ("held", "tagged"))
    pair.save()
    s3.put_object_legal_hold(**held, LegalHold={"Status": "ON"})
    s3.put_object_tagging(**tagged, Tagging={"TagSet": [{"Key": "undone", "Value": "1"}]})
    pair.go_back()

    pair.sync()

    found = versions(pair.target).values_list("lock_hold", "tags")
    assert list(found) == [(is_sent, {}), (False, {})]


def test_a_repair_since_a_time_returns_lost_versions_and_no_older_deleted_ones(api, s3, front):
    pair = Pair(api, s3, front)
    link(api, pair.target, (pair.source, {}))
    pair.put_there("deleted")
    deleted = versions(pair.target).get()
    s3.delete_object(Bucket=pair.target, Key=deleted.key, VersionId=deleted.id.hex)
    versions(pair.source).update(last_modified=F("last_modified") - timedelta(hours=2))
    pair.save()
    pair.put_there("lost")
    pair.go_back()
    pair.sync()
    assert state(pair.target) == []

    since = clock.now() - timedelta(hours=1)
    links.verify(pair.link, repair=True, everything=True, since=since, actor="test")
    run(pair.source)

    assert [row[0] for row in state(pair.target)] == ["lost"]


def test_a_repair_returns_a_deleted_original_only_when_asked_to_undelete(api, s3, front):
    pair = Pair(api, s3, front)
    link(api, pair.target, (pair.source, {}))
    pair.put_there("deleted")
    deleted = versions(pair.target).get()
    s3.delete_object(Bucket=pair.target, Key=deleted.key, VersionId=deleted.id.hex)
    pair.save()
    pair.put_there("lost")
    pair.go_back()
    path = f"buckets/{pair.source}/replication/verify"

    api.post(path, {"undelete": True}, expect=400)
    for more, keys in (({}, ["lost"]), ({"undelete": True}, ["deleted", "lost"])):
        api.post(path, {"repair": True, "everything": True, **more}, expect=202)
        run(pair.source)
        assert [row[0] for row in state(pair.target)] == keys
        assert not pair.link.transfer_set.exists()


@pytest.mark.parametrize("since", ["yesterday", "2999-01-01", "1969-12-31"])
def test_a_time_that_would_compare_nothing_or_everything_is_refused(since):
    with pytest.raises(CommandError, match="expected a past time"):
        call_command("replication", "verify", "--since", since)


def test_a_replica_is_taken_over_although_the_backup_settings_are_unreadable(
    api, s3, front, monkeypatch
):
    def unreadable(saved):
        raise BackupError("The options file is missing.")

    pair = Pair(api, s3, front)
    monkeypatch.setattr(outside, "uses_drives", lambda saved: False)
    monkeypatch.setattr(outside, "storage_destination", unreadable)

    with pytest.raises(CommandError, match="Not yet taken over: backups"):
        call_command("cluster", "take-ownership")

    assert len(s3.get_bucket_tagging(Bucket=pair.target)["TagSet"]) == 1


def test_a_bucket_tag_fences_the_former_owner_of_a_replica(api, s3, front):
    pair, tag = Pair(api, s3, front), {"Key": "team", "Value": "a"}
    s3.put_bucket_tagging(Bucket=pair.target, Tagging={"TagSet": [tag]})
    assert len(run_json("cluster", "take-ownership")["fenced"]) == 1
    # The former owner knows of neither the takeover nor its history.
    StoreInstance.objects.all().delete()
    statements.changed("DELETE FROM database_history")
    pair.put("key")

    with pytest.raises(NotOwner):
        run(pair.source)

    assert not versions(pair.target).exists()
    assert tag in s3.get_bucket_tagging(Bucket=pair.target)["TagSet"]


@pytest.mark.parametrize("denied", ["s3:*BucketTagging", "s3:PutBucketTagging"])
def test_an_object_fences_the_former_owner_where_tags_are_refused(api, s3, front, denied):
    pair = Pair(api, s3, front, {"Effect": "Deny", "Action": denied, "Resource": "*"})
    version = pair.put("key")
    run(pair.source)
    assert versions(pair.target).count() == 1
    assert len(run_json("cluster", "take-ownership")["fenced"]) == 1
    StoreInstance.objects.all().delete()
    statements.changed("DELETE FROM database_history")
    OutsidePlace.objects.update(state="unrecorded")
    s3.delete_object(**version)

    with pytest.raises(NotOwner):
        run(pair.source)

    assert versions(pair.target).filter(key="key").exists()


def test_a_takeover_does_not_keep_writing_an_object_that_it_cannot_read(api, s3, front):
    denied = ["s3:*BucketTagging", "s3:GetObject"]
    pair = Pair(api, s3, front, {"Effect": "Deny", "Action": denied, "Resource": "*"})

    for _ in range(3):
        assert run_json("cluster", "take-ownership")["unfenced"]

    assert versions(pair.target).count() <= 1


def test_a_replica_without_tags_follows_the_fence_at_its_tenants_other_replica(api, s3, front):
    pair = Pair(api, s3, front, {"Effect": "Deny", "Action": "s3:*BucketTagging", "Resource": "*"})
    remote, other = pair.link.remote.name, api.new_bucket("Enabled")
    OutsidePlace.objects.create(
        name=f"the replica {remote}/{other}",
        state="foreign",
        generation=instance.current().generation,
    )
    version = pair.put("key")
    run(pair.source)
    link(api, api.new_bucket("Enabled"), (f"arn:objstore:s3:{remote}::{other}", DELETES))
    s3.delete_object(**version)

    with pytest.raises(NotOwner):
        run(pair.source)

    assert versions(pair.target).count() == 1
