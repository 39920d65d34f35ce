"""Which changes in the journal of a returning drive stop the store."""

import json
from datetime import timedelta
from unittest.mock import AsyncMock
from uuid import UUID

import pytest
from django.contrib.auth.models import User

from buckets import control
from objstore_core.base import clock
from objstore_core.django_helpers import statements
from objstore_core.tenants import accounts
from objstore_core.tenants.iam.external import ExternalAccount, IdentitySource
from objstore_core.tenants.models import SecondFactor
from objstore_site.preparation import drive_marks
from storage_nodes.cluster import holds
from storage_nodes.formats.shard_name import NUMBERS_OF_A_YEAR, JournalName
from storage_nodes.journal import files, newer_rules
from storage_nodes.journal.format import START, Encoder, JournalHeader
from storage_nodes.models import DivergedRow, DriveCoverage
from tests.support.rebuilding import CLUSTER, register, spill
from workers.handlers.journaling import returned_drive
from workers.helpers.storage import run

KNOWN, XID = 5, 100
OURS, THEIRS = "our-bucket-id", str(UUID(int=1))
LATER = "2100-01-01T02:00:00+02:00"
PUT = {"kind": "put", "bucket": OURS, "body": {}}


def row(table, operation, **columns):
    body = {"table": table, "operation": operation, "row": columns}
    return {"kind": "configuration", "body": body}


def amend(column, bucket=OURS):
    return {"kind": "amend", "bucket": bucket, "body": {"set": {column: None}}}


def record_merge(**details):
    source = {"lineage": str(UUID(int=3))} | details
    DivergedRow.objects.create(history=THEIRS, key=[], operation="source", digests=source)


class Returned:
    def __init__(self, store, bucket):
        self.store, self.bucket = store, bucket

    def write(self, number, change=PUT, kind="jrn"):
        ids = {"cluster": UUID(int=2), "lineage": UUID(int=3)}
        encoder = Encoder(JournalHeader(kind=kind, number=number, after=START, **ids))
        payload = json.dumps(change).replace(OURS, str(self.bucket.id)).encode()
        pieces = [encoder.head(), encoder.entry(XID + number, 1, payload), encoder.foot()]
        run(files.write({0: self.store}, [0], JournalName(number, 1, kind), pieces))

    def stops_the_store(self, reached=0):
        """The job is interrupted after each step."""
        cursor = 0
        while True:
            try:
                cursor = next(returned_drive._search(self.store, KNOWN, reached, cursor)).cursor
            except StopIteration as end:
                return end.value


@pytest.fixture
def returned(drives, monkeypatch):
    register(drives)
    stores = {store.drive: store for store in drives.everything.values()}
    monkeypatch.setattr(returned_drive, "_connect", AsyncMock())
    monkeypatch.setattr(returned_drive, "HttpShardStore", lambda uuid, _: stores[uuid])
    tenant = accounts.create_tenant("returned").tenant
    bucket = control.create(tenant.id, "returned", region="r", documents={})
    return Returned(next(iter(drives.everything.values())), bucket)


@pytest.mark.parametrize(
    ("change", "stops"),
    [
        (PUT, False),
        (amend("tags"), False),
        (amend("acl"), True),
        (amend("lock_hold"), True),
        (amend("acl", THEIRS), False),
        (row("access_key", "insert"), False),
        (row("access_key", "update"), True),
        (row("api_token", "delete"), True),
        (row("iam_policy", "insert"), True),
        (row("tenant", "update"), True),
        (row("job_family", "update"), False),
        (row("bucket", "delete", id=OURS), True),
        (row("bucket_document", "insert", kind="policy", bucket_id=OURS), True),
        (row("bucket_document", "insert", kind="policy", bucket_id=THEIRS), False),
        (row("bucket_document", "insert", kind="cors", bucket_id=OURS), False),
    ],
)
def test_only_what_may_restrict_access_counts(returned, change, stops):
    returned.write(KNOWN + 1)
    returned.write(KNOWN + 2, change)

    assert returned.stops_the_store() == stops


@pytest.mark.parametrize("is_same_change", [False, True])
def test_changes_that_the_database_has_do_not_count(returned, is_same_change):
    at = clock.now()
    for number in (KNOWN, KNOWN + 1):
        assert not returned.stops_the_store()
        returned.write(number, row("access_key", "delete") | {"at": at.isoformat()})
    statements.changed(
        "INSERT INTO change (xid, id, at, kind, body) VALUES (%s::xid8, 1, %s, 'test', '{}')",
        str(XID + KNOWN + 1),
        at if is_same_change else at + timedelta(microseconds=1),
    )

    assert returned.stops_the_store()
    assert returned.stops_the_store(reached=XID + KNOWN + 1) != is_same_change


@pytest.mark.parametrize(
    ("merged", "stops"),
    [
        pytest.param(None, True, id="no merge"),
        pytest.param({}, False, id="a merge has taken it"),
        pytest.param({"reached": XID + KNOWN}, True, id="the merged journal ended before it"),
        pytest.param({"reached": None}, True, id="the merge did not record its end"),
        pytest.param({"lineage": THEIRS}, True, id="another journal was merged"),
    ],
)
def test_a_revocation_below_an_accepted_mark_counts_unless_it_was_merged(
    returned, drives, merged, stops
):
    xid = XID + KNOWN + 1
    for store in drives.everything.values():  # upkeep copies files that nobody has merged, too
        Returned(store, returned.bucket).write(KNOWN + 1, row("access_key", "delete"))
    if merged is not None:
        record_merge(**{"reached": xid} | merged)

    assert returned.stops_the_store()
    assert returned.stops_the_store(reached=xid) == stops


def test_a_file_with_a_damaged_header_is_of_no_merged_journal(returned):
    name = JournalName(KNOWN + 1, 1, "jrn")
    assert run(newer_rules.lineage_of(returned.store, name)) is None
    run(files.write({0: returned.store}, [0], name, [bytes(10)]))

    assert run(newer_rules.lineage_of(returned.store, name)) is None


def test_changes_that_were_trimmed_may_be_anything(returned):
    returned.write(KNOWN + 5, kind="snap")
    returned.write(KNOWN + 6)
    assert not returned.stops_the_store()

    returned.write(KNOWN + 7, kind="snap")

    assert returned.stops_the_store()
    assert returned.stops_the_store(reached=XID + KNOWN + 6)
    record_merge(reached=XID + KNOWN + 6)
    assert not returned.stops_the_store(reached=XID + KNOWN + 6)


@pytest.mark.parametrize(
    ("years", "lineage", "stops"),
    [(-1, 3, True), (1, 3, True), (0, 3, False), (-1, 4, False), (1, 4, False)],
)
def test_a_journal_that_is_numbered_a_recovery_apart_may_hold_anything(
    returned, drives, tmp_path, years, lineage, stops
):
    known = KNOWN + NUMBERS_OF_A_YEAR
    returned.write(known + years * NUMBERS_OF_A_YEAR + 1)
    DriveCoverage.objects.create(
        drive_id=next(iter(drives.everything)),
        state="ahead",
        journal_number=known,
        lineage=UUID(int=lineage),
    )

    drive_marks.compare(spill(drives, tmp_path).values(), CLUSTER)

    assert holds.refuses_requests() == stops


@pytest.mark.parametrize("size", [10, 1000])
def test_a_damaged_file_may_have_held_anything(returned, size):
    run(files.write({0: returned.store}, [0], JournalName(KNOWN + 1, 1, "jrn"), [bytes(size)]))

    assert returned.stops_the_store()


@pytest.mark.parametrize(("change", "stops"), [(PUT, False), (row("api_token", "delete"), True)])
def test_another_drives_copy_of_a_damaged_file_decides(returned, drives, change, stops):
    run(files.write({0: returned.store}, [0], JournalName(KNOWN + 1, 1, "jrn"), [bytes(1000)]))
    Returned([*drives.everything.values()][-1], returned.bucket).write(KNOWN + 1, change)

    assert returned.stops_the_store() == stops


@pytest.mark.parametrize("state", ["unverified", "ahead"])
@pytest.mark.parametrize(
    ("own", "neighbours", "stops"),
    [
        (PUT, None, False),
        (row("api_token", "delete"), None, True),
        ("damaged", None, True),
        ("damaged", PUT, False),
        ("damaged", row("api_token", "delete"), True),
        ("unreadable", None, True),
        ("unreadable", PUT, False),
    ],
)
def test_a_start_examines_its_own_drives(returned, drives, tmp_path, state, own, neighbours, stops):
    first, *_, last = drives.everything
    name = JournalName(KNOWN + 1, 1, "jrn")
    if isinstance(own, str):
        run(files.write({0: returned.store}, [0], name, [bytes(1000)]))
    else:
        returned.write(name.number, own)
    if neighbours:
        Returned(drives.everything[last], returned.bucket).write(name.number, neighbours)
    paths = spill(drives, tmp_path)
    if own == "unreadable":
        (paths[first] / name.path).unlink()
        (paths[first] / name.path).mkdir()
    drives.everything[last].shards.clear()  # its node is not running yet
    DriveCoverage.objects.create(drive_id=first, state=state, journal_number=KNOWN)

    drive_marks.compare(paths.values(), CLUSTER)

    assert holds.refuses_requests() == stops
    verdict = DriveCoverage.objects.values_list("state", "has_newer_rules").get()
    assert verdict == (("ahead", True) if stops else (state, None))


@pytest.mark.parametrize(
    ("table", "changed", "stops"),
    [
        ("auth_user", {"last_login": LATER}, False),
        ("auth_user", {"last_login": LATER, "password": "new"}, True),
        ("auth_user", {"username": "another", "date_joined": LATER}, False),
        ("second_factor", {"last_step": 7}, False),
        ("second_factor", {"recovery_digests": []}, True),
        ("identity_account", {"as_of": LATER, "claims": {"jwt:jti": ["2"]}}, False),
        ("identity_account", {"as_of": LATER, "groups": ["guests"]}, True),
        ("account_user", {"revision": 10**6}, False),
        ("account_user", {"suspended": True}, True),
        ("account_user", {"id": THEIRS, "attached_policies": ["read"]}, False),
    ],
)
def test_a_log_in_counts_only_if_it_revoked_something(returned, table, changed, stops):
    login = User.objects.create(username="ann")
    SecondFactor.objects.create(user=login, secret=b"s", recovery_digests=["code"])
    ExternalAccount.objects.create(
        id=UUID(int=9),
        source=IdentitySource.objects.create(name="sso", kind="oidc", options={}),
        user=accounts.find_user("returned"),
        as_of=clock.now(),
    )
    present = json.loads(statements.one(f"SELECT to_jsonb(t)::text FROM {table} t LIMIT 1"))
    returned.write(KNOWN + 1, row("iam_membership", "insert", user_id=THEIRS, group_id=THEIRS))
    returned.write(KNOWN + 2, row(table, "update", **present | changed))

    assert returned.stops_the_store() == stops
