"""Delivery drops nothing, and verification notices every kind of damage."""

import json
from pathlib import Path
from unittest.mock import AsyncMock, Mock, patch

import orjson
import psycopg
import pytest
from django.core.management import CommandError

from buckets import control
from objstore_core.base.config import config
from objstore_core.base.errors import DeleteConflict
from objstore_core.base.observability import metrics
from objstore_core.django_helpers import statements
from objstore_core.jobs.step import NotYet
from objstore_features.audit import chaining, format, routing, status
from objstore_features.audit.checking import Scan
from objstore_features.audit.models import Trail
from objstore_features.events import targets
from objstore_features.events.senders import Destination
from objstore_features.namespace.transport import calls
from tests.support.audit import LOCK, deliver, enable, files
from tests.support.commands import run, run_json
from tests.support.webhook import webhook

GOLDEN = Path(__file__).parents[2] / "golden" / "audit-1.jsonl"


@pytest.fixture
def vault(api, bucket):
    """It has three files, with eight records in all."""
    vault = enable(api, bucket)
    for _ in range(3):
        for key in ("a", "caf%C3%A9"):
            api.s3("PUT", f"/{bucket}/{key}", b"1")
        deliver(bucket)
    return vault


def verify(api, bucket, **query):
    return api.get(f"buckets/{bucket}/audit/verification", expect=200, **query).json()


def remove(api, vault, file):
    bypass = {"x-amz-bypass-governance-retention": "true"}
    assert (
        api.s3("DELETE", f"/{vault}/{file.key}?versionId={file.id.hex}", b"", bypass).status == 204
    )


def rehashed(lines):
    return [lines[0], format.encode(format.decode(lines[1])[1] | {"key": "x"})[1].encode()]


@pytest.mark.parametrize(
    ("index", "damage", "problem"),
    [
        (1, lambda lines: [lines[0].replace(b'"a"', b'"b"'), lines[1]], "does not match its hash"),
        (1, rehashed, "does not follow"),
        (2, rehashed, "was rewritten"),
        (1, reversed, "out of order"),
        (0, None, "Records 1 to 4"),
        (1, None, "Records 5 to 6"),
        (2, None, "cut off after 6 of 8"),
        (2, lambda lines: lines[:1], "cut off after 7 of 8"),
    ],
)
def test_damage_is_found(api, bucket, vault, index, damage, problem):
    file = files(vault)[index]
    lines = api.s3("GET", f"/{vault}/{file.key}").body.splitlines(keepends=True)
    remove(api, vault, file)
    if damage:
        api.s3("PUT", f"/{vault}/{file.key}", b"".join(damage(lines)))
    assert problem in str(verify(api, bucket)["problems"])


def test_hidden_and_overwritten_files_are_found(api, bucket, vault):
    first, second, _ = files(vault)
    api.s3("DELETE", f"/{vault}/{first.key}")
    api.s3("PUT", f"/{vault}/{second.key}", b"other")
    hidden, overwritten = verify(api, bucket)["problems"]
    assert "hidden" in hidden
    assert "overwritten" in overwritten
    with pytest.raises(CommandError, match="not intact"):
        run("audit", "verify", bucket)


def test_expired_files_are_accepted_on_request(api, bucket, vault):
    remove(api, vault, files(vault)[0])
    assert verify(api, bucket, since="2999-01-01")["intact"]
    assert not verify(api, bucket, since="2000-01-01")["intact"]


def test_a_worker_that_dies_after_sending_repeats_the_same_file(api, bucket, vault):
    api.s3("PUT", f"/{bucket}/b", b"1")
    with (
        patch.object(chaining, "mark_delivered", side_effect=SystemExit),
        pytest.raises(SystemExit),
    ):
        deliver(bucket)
    api.s3("PUT", f"/{bucket}/c", b"1")
    deliver(bucket)
    assert verify(api, bucket) == {"intact": True, "records": 10, "problems": [], "unchecked": []}


def test_the_job_outlasts_a_record_that_is_being_committed(bucket, vault):
    with psycopg.connect(config().database.url) as writer:
        writer.execute(
            "SELECT audit_append(%s, '{\"{}\"}', 1)", [Trail.objects.get(name=bucket).id]
        )
        with pytest.raises(NotYet):
            deliver(bucket)


def test_a_promoted_database_begins_a_new_chain_and_reports_what_it_missed(api, bucket, vault):
    old = Trail.objects.get(name=bucket).chain_set.get()
    api.s3("PUT", f"/{bucket}/b", b"1")
    deliver(bucket)
    statements.one("SELECT history_begin('start')")
    api.s3("PUT", f"/{bucket}/c", b"1")
    deliver(bucket)
    assert old.trail.chain_set.count() == 2
    assert verify(api, bucket)["intact"]
    old.save()
    assert "does not know" in str(verify(api, bucket)["problems"])


def test_records_wait_while_the_target_would_not_lock_them(api, bucket, vault):
    api.put(f"buckets/{vault}/object-lock", {"enabled": True}, expect=200)
    api.s3("PUT", f"/{bucket}/b", b"1")
    with pytest.raises(NotYet, match="default retention"):
        deliver(bucket)
    status.measure()
    assert metrics.audit_lag.values[(bucket,)] > 0
    api.put(f"buckets/{vault}/object-lock", LOCK, expect=200)
    deliver(bucket)
    (shown,) = run_json("audit", "status", bucket)
    assert (shown["delivered"], shown["waiting"], shown["last_error"]) == (9, 0, "")


def test_an_event_target_gets_everything_after_it_has_refused(api, bucket, tmp_path):
    with webhook() as server:
        targets.add(bucket, "webhook", Destination(url=server.url), actor="test")
        run("audit", "enable", bucket, "--event-target", bucket)
        server.status_for = lambda body: 400
        for _ in range(6):
            api.s3("PUT", f"/{bucket}/a", b"1")
            with pytest.raises(NotYet):
                deliver(bucket)
        run("audit", "disable", bucket)
        with pytest.raises(DeleteConflict):
            targets.remove(bucket, actor="test")
        server.status_for = lambda body: 200
        deliver(bucket)
    for _, body in server.requests:
        file = json.loads(body)["AuditFile"]
        (tmp_path / file["Name"]).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / file["Name"]).write_text(file["Content"])
    assert run_json("audit", "verify", bucket, f"--directory={tmp_path}")["records"] == 9


def test_the_golden_file_is_read_and_written_alike(api, vault):
    written = api.s3("GET", f"/{vault}/{files(vault)[0].key}").body
    golden, new = (
        [format.decode(line)[1] for line in content.splitlines(keepends=True)]
        for content in (GOLDEN.read_bytes(), written)
    )
    (scan := Scan({})).add(format.file_name(golden[0]["chain"], 1), GOLDEN.read_bytes())
    assert (scan.records, scan.problems) == (4, [])
    assert "".join(format.encode(one)[1] for one in golden) == GOLDEN.read_text()
    assert [one.keys() for one in golden] == [one.keys() for one in new]


def test_a_scan_survives_the_way_to_another_cell(api, bucket, vault):
    async def request(pool, name, arguments, data):
        sent = orjson.loads(orjson.dumps(arguments))
        answer = await calls.OPERATIONS[name](api.site.store, data, **sent)
        return Mock(json=AsyncMock(return_value=orjson.loads(orjson.dumps(answer))))

    elsewhere = {"_other_cell": AsyncMock(return_value="west"), "membership": Mock()}
    with (
        patch.multiple(routing, pool_of=Mock(), **elsewhere),
        patch.object(calls, "request", request),
    ):
        assert verify(api, bucket) == {
            "intact": True,
            "records": 8,
            "problems": [],
            "unchecked": [],
        }


def test_a_backdated_file_does_not_pass_a_chain_off_as_expired(api, bucket, vault):
    for file in files(vault):
        remove(api, vault, file)
    folder, chain, _ = file.key.rsplit("/", 2)
    _, line = format.encode({"format": 1, "chain": chain, "number": 9, "time": "1999"})
    api.s3("PUT", f"/{vault}/{folder}/{format.file_name(chain, 9)}", line.encode())
    assert "lacks record 8" in str(verify(api, bucket, since="2000-01-01")["problems"])


def test_a_full_and_encrypted_target_gets_everything_once_it_has_room(api, s3, bucket, vault):
    rules = {"Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}]}
    s3.put_bucket_encryption(Bucket=vault, ServerSideEncryptionConfiguration=rules)
    control.set_limits(control.get(vault).id, {"quota_bytes": 1})
    api.s3("PUT", f"/{bucket}/b", b"1")
    with pytest.raises(NotYet):
        deliver(bucket)
    assert "quota" in str(verify(api, bucket)["unchecked"])
    control.set_limits(control.get(vault).id, {"quota_bytes": None})
    deliver(bucket)
    assert verify(api, bucket) == {"intact": True, "records": 9, "problems": [], "unchecked": []}
