"""Runs S3 Select queries in this process, and reads the event streams of real ones."""

import json
from contextlib import contextmanager
from dataclasses import dataclass, field

import pytest

from objects.select.engine import Execution
from objects.select.events import Records, Stats
from objects.select.request import CsvInput, JsonInput, JsonOutput, SelectRequest
from objstore_core.base.errors import StoreError

CSV, HEADED = CsvInput(), CsvInput(file_header_info="USE")
LINES, DOCUMENT = JsonInput(type="LINES"), JsonInput(type="DOCUMENT")
JSON = JsonOutput()
ALL = "SELECT * FROM S3Object"


@dataclass
class Result:
    text: str = ""
    stats: Stats | None = None
    fetched_bytes: int = 0
    events: list = field(default_factory=list)


def execute(sql, data, input=CSV, output=JSON, piece_bytes=1 << 20, **options):
    data = data.encode() if isinstance(data, str) else data
    result = Result()

    def fetch(start, stop):
        piece = data[start : min(stop, start + piece_bytes)]
        result.fetched_bytes += len(piece)
        return piece

    request = SelectRequest(expression=sql, input=input, output=output, **options)
    result.stats = Execution(request, len(data), fetch, result.events.append).run()
    result.text = "".join(one.data.decode() for one in result.events if isinstance(one, Records))
    return result


def rows(*arguments, **options):
    return [json.loads(line) for line in execute(*arguments, **options).text.split("\n")[:-1]]


def values(*arguments, **options):
    return [list(row.values()) for row in rows(*arguments, **options)]


def evaluate(expression, record="{}"):
    """The value of an expression, as JSON text."""
    text = execute(f"SELECT {expression} AS v FROM S3Object s", record, LINES).text
    return "MISSING" if text == "{}\n" else text.removeprefix('{"v":').removesuffix("}\n")


@contextmanager
def fails(code, match=None):
    with pytest.raises(StoreError, match=match) as caught:
        yield
    assert caught.value.code == code


def select_bodies(key):
    """The bodies of one query on S3 and on REST."""
    document = (
        f"<SelectObjectContentRequest><Expression>{ALL}</Expression>"
        "<ExpressionType>SQL</ExpressionType><InputSerialization><CSV/></InputSerialization>"
        "<OutputSerialization><CSV/></OutputSerialization></SelectObjectContentRequest>"
    )
    return document, {"key": key, "expression": ALL, "input": {"csv": {}}}


def select_events(s3, bucket, key, sql=ALL, **arguments):
    """The events of a query through boto3. Input and output are plain CSV by default."""
    formats = {"InputSerialization": {"CSV": {}}, "OutputSerialization": {"CSV": {}}}
    return s3.select_object_content(
        Bucket=bucket, Key=key, Expression=sql, ExpressionType="SQL", **formats | arguments
    )["Payload"]


def select_bytes(*arguments, **options):
    """The records of a query through boto3, which must reach its End."""
    events = list(select_events(*arguments, **options))
    assert events[-1] == {"End": {}}
    return b"".join(event["Records"]["Payload"] for event in events if "Records" in event)
