"""S3 Select through boto3 and REST: wire formats, and the rules it shares with GetObject."""

import gzip
import json

import pytest
from django.test import Client

from objects.select.running import RunningQuery
from objstore_api.rest.transfers import RAW_HEADERS
from objstore_core.base.io import bridge
from tests.objects.access_logs.test_access_logs import delivered, records
from tests.objects.encryption.test_encryption import CUSTOMER, STRANGER, customer_headers
from tests.support.commands import run_json
from tests.support.in_process.boto import refused
from tests.support.in_process.tiered import Tiered, finish
from tests.support.select import ALL, select_bytes, select_events

TREES = b"species;height\r\noak;21\r\nyew;9\r\n"
TALL = "SELECT species FROM S3Object WHERE CAST(height AS INT) > 10"
KMS = {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "alias/aws/s3"}
NUMBERS = b"".join(b"%099d\n" % number for number in range(25_000))


def rest_events(api, bucket, key, sql=ALL, query="", headers=None, **body):
    body = {"key": key, "expression": sql, "input": {"csv": {}}} | body
    response = api.post(f"buckets/{bucket}/select{query}", body, headers=headers, expect=200)
    assert response["Content-Type"] == "application/x-ndjson"
    events = [json.loads(line) for line in response.getvalue().splitlines()]
    return [event for event in events if "keep_alive" not in event]


def test_a_query_ends_with_its_stats(s3, bucket):
    data = gzip.compress(TREES)
    s3.put_object(Bucket=bucket, Key="trees", Body=data)
    dialect = {"FileHeaderInfo": "USE", "FieldDelimiter": ";", "RecordDelimiter": "\r\n"}
    events = select_events(
        s3,
        bucket,
        "trees",
        TALL,
        InputSerialization={"CSV": dialect, "CompressionType": "GZIP"},
        OutputSerialization={"CSV": {"QuoteFields": "ALWAYS", "RecordDelimiter": "\r\n"}},
        RequestProgress={"Enabled": True},
    )
    events = [event for event in events if "Cont" not in event]
    counters = {"BytesScanned": len(data), "BytesProcessed": len(TREES), "BytesReturned": 7}

    assert events[-4:] == [
        {"Records": {"Payload": b'"oak"\r\n'}},
        {"Progress": {"Details": counters}},
        {"Stats": {"Details": counters}},
        {"End": {}},
    ]


def test_rest_streams_the_same_events_as_json(api, bucket):
    api.put(f"buckets/{bucket}/objects/a/trees", TREES)
    dialect = {"file_header_info": "use", "field_delimiter": ";"}

    assert rest_events(api, bucket, "a/trees", TALL, input={"csv": dialect}) == [
        {"records": '{"species":"oak"}\n'},
        {"stats": {"bytes_scanned": 31, "bytes_processed": 31, "bytes_returned": 18}},
    ]
    options = {"output": {"csv": {}}, "scan_range": {"end": 7}, "progress": True}
    events = rest_events(api, bucket, "a/trees", **options)
    assert events[-3] == {"records": "yew;9\n"}
    assert events[-2]["progress"] == events[-1]["stats"]


def test_an_error_after_the_first_records_is_the_last_event(api, s3, bucket):
    s3.put_object(Bucket=bucket, Key="k", Body=NUMBERS + b"none\n")
    sql, seen = "SELECT _1, CAST(_1 AS INT) FROM S3Object", []

    with refused("CastFailed", "'none'"):
        seen.extend(select_events(s3, bucket, "k", sql))
    assert {name for event in seen for name in event} - {"Cont"} == {"Records"}
    *earlier, last = rest_events(api, bucket, "k", sql)
    assert {name for event in earlier for name in event} == {"records"}
    assert last["error"]["code"] == "CastFailed"


def test_a_killed_worker_gives_an_error_frame(site, s3, bucket, monkeypatch):
    s3.put_object(Bucket=bucket, Key="k", Body=NUMBERS)
    begin = RunningQuery.begin

    async def begin_and_kill(query):
        await begin(query)
        for worker in site.store.select_workers.workers:
            worker.process.kill()

    monkeypatch.setattr(RunningQuery, "begin", begin_and_kill)
    events = select_events(s3, bucket, "k")

    with refused("InternalError"):
        list(events)


def test_a_syntax_error_is_an_http_error(api, s3, bucket):
    s3.put_object(Bucket=bucket, Key="k", Body=TREES)
    body = {"key": "k", "expression": "SELECT * FORM S3Object", "input": {"csv": {}}}

    with refused("ParseUnexpectedToken", "line 1, column 10"):
        select_events(s3, bucket, "k", body["expression"])
    problem = api.post(f"buckets/{bucket}/select", body, expect=400).json()
    assert problem["code"] == "ParseUnexpectedToken"


@pytest.mark.parametrize(
    ("arguments", "code"),
    [
        ({"InputSerialization": {}}, "MissingRequiredParameter"),
        ({"InputSerialization": {"CSV": {}, "Parquet": {}}}, "ObjectSerializationConflict"),
        ({"InputSerialization": {"CSV": {}, "CompressionType": "ZIP"}}, "InvalidCompressionFormat"),
        ({"InputSerialization": {"CSV": {"FileHeaderInfo": "YES"}}}, "InvalidFileHeaderInfo"),
        ({"InputSerialization": {"JSON": {"Type": "ARRAY"}}}, "InvalidJsonType"),
        ({"OutputSerialization": {"CSV": {"QuoteFields": "NEVER"}}}, "InvalidQuoteFields"),
        ({"ScanRange": {}}, "InvalidScanRange"),
        ({"ScanRange": {"Start": 5, "End": 4}}, "InvalidScanRange"),
        ({"ScanRange": {"Start": -1}}, "InvalidScanRange"),
        ({"sql": ALL.ljust(300_000)}, "ExpressionTooLong"),
        ({}, "NoSuchKey"),
    ],
)
def test_invalid_s3_requests(s3, bucket, arguments, code):
    with refused(code):
        select_events(s3, bucket, "absent", **arguments)


@pytest.mark.parametrize(
    "change",
    [
        {"input": {}},
        {"input": {"csv": {}, "json": {}}},
        {"input": {"csv": {"header": True}}},
        {"input": {"csv": {"field_delimiter": '"'}}},
        {"input": {"parquet": {"columns": []}}},
        {"output": {"parquet": {}}},
        {"scan_range": {}},
    ],
)
def test_invalid_rest_requests(api, bucket, change):
    body = {"key": "k", "expression": ALL, "input": {"csv": {}}} | change

    api.post(f"buckets/{bucket}/select", body, expect=400)


def test_versions_and_empty_objects(api, s3, versioned):
    old = s3.put_object(Bucket=versioned, Key="k", Body=b"old")["VersionId"]
    s3.put_object(Bucket=versioned, Key="k", Body=b"")
    assert select_bytes(s3, versioned, "k") == b""

    s3.delete_object(Bucket=versioned, Key="k")
    with refused("NoSuchKey"):
        select_events(s3, versioned, "k")
    reader = api.new_token(scopes=["read"])
    events = rest_events(reader, versioned, "k", query=f"?versionId={old}")
    assert events[0] == {"records": '{"_1":"old"}\n'}


@pytest.mark.parametrize(
    ("write", "read"),
    [({}, {}), (KMS, {}), (CUSTOMER, CUSTOMER)],
    ids=["plain", "SSE-KMS", "SSE-C"],
)
def test_large_and_encrypted_objects(s3, bucket, write, read):
    s3.put_object(Bucket=bucket, Key="k", Body=NUMBERS, **write)
    middle = {"Start": 1_200_001, "End": 1_200_200}

    assert select_bytes(s3, bucket, "k", **read) == NUMBERS
    assert select_bytes(s3, bucket, "k", ScanRange=middle, **read) == NUMBERS[1_200_100:1_200_300]


def test_a_customer_key_is_needed_even_if_no_byte_is_read(api, s3, bucket):
    s3.put_object(Bucket=bucket, Key="k", Body=b"a", **CUSTOMER)

    for key in ({}, STRANGER):
        expected = api.s3("GET", f"/{bucket}/k", headers=key and customer_headers(b"2" * 32))
        with refused(expected.body.partition(b"<Code>")[2].partition(b"<")[0].decode()):
            select_events(s3, bucket, "k", f"{ALL} LIMIT 0", **key)
    assert "records" in rest_events(api, bucket, "k", headers=customer_headers())[0]


def test_an_archived_object_must_be_restored(api, s3, tmp_path):
    tiered = Tiered(api, tmp_path)
    tiered.archive("k", NUMBERS)
    with refused("InvalidObjectState"):
        select_events(s3, tiered.bucket, "k")

    tiered.restore("k")
    finish("restore")
    assert select_bytes(s3, tiered.bucket, "k") == NUMBERS


def test_queries_are_in_the_access_log(site, api, s3, bucket):
    s3.put_object(Bucket=bucket, Key="k", Body=b"a")
    logs = api.new_bucket()
    run_json("access_log", "enable", bucket, f"{logs}/log/")

    select_bytes(s3, bucket, "k")
    rest_events(api, bucket, "k")

    assert [(one[6], one[7], one[9]) for one in records(delivered(site, s3, logs))] == [
        ("REST.POST.SELECT", "k", "200"),
        ("API.POST.SELECT", "k", "200"),
    ]


def test_the_console_begins_a_query_after_its_thread_has_returned(site, api, s3, bucket):
    logs = api.new_bucket()
    run_json("access_log", "enable", bucket, f"{logs}/log/")
    pending = Client().post(
        f"/api/v1/buckets/{bucket}/select",
        {"key": "later", "expression": ALL, "input": {"csv": {}}},
        content_type="application/json",
        headers={"Authorization": f"Bearer {api.secret}"},
        **{RAW_HEADERS: {}},
    )
    s3.put_object(Bucket=bucket, Key="later", Body=b"a")

    download = bridge.run(pending.finish(None))

    assert b'{"records":' in download.getvalue()
    download.close()
    logged = [(one[6], one[9]) for one in records(delivered(site, s3, logs))]
    assert sorted(logged) == [("API.POST.SELECT", "200"), ("REST.PUT.OBJECT", "200")]
