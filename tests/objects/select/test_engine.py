"""Compression, scan ranges, output formats and the checks of a request's options."""

import bz2
import gzip

import pytest

from objects.select import engine
from objects.select.events import Progress, Stats
from objects.select.request import CsvInput, CsvOutput, JsonOutput, ParquetInput, ScanRange
from tests.support.select import ALL, CSV, DOCUMENT, HEADED, LINES, execute, fails, rows, values

CODECS = pytest.mark.parametrize(("name", "codec"), [("GZIP", gzip), ("BZIP2", bz2)])


@CODECS
@pytest.mark.parametrize("kind", [CSV, LINES, DOCUMENT])
def test_compressed_input_may_have_several_members(name, codec, kind):
    data = codec.compress(b"1\n" * 50) + codec.compress(b"2\n")
    result = execute("SELECT SUM(_1) FROM S3Object", data, kind, CsvOutput(), compression=name)

    assert result.text == "52\n"
    assert result.stats == Stats(len(data), 102, 3)


@CODECS
def test_damaged_or_mislabelled_compression_is_an_error(name, codec):
    data = codec.compress(b"a,b\n" * 50)

    with fails("TruncatedInput"):
        rows(ALL, data[:-5], compression=name)
    with fails("InvalidCompressionFormat"):
        rows(ALL, b"plain,text\n", compression=name)
    with fails("InvalidTextEncoding", name):
        rows(ALL, data)


@CODECS
def test_a_damaged_later_member_is_not_taken_for_the_end(name, codec):
    member = codec.compress(b"a,b\n" * 50)

    with fails("InvalidCompressionFormat"):
        rows(ALL, member + b"XX" + member[2:], compression=name)


@CODECS
def test_a_compression_bomb_stops_at_the_record_limit(name, codec):
    ten_gigabytes = codec.compress(b"x" * 2_000_000) * 5000

    with fails("OverMaxRecordSize"):
        rows(ALL, ten_gigabytes, compression=name)


@pytest.mark.parametrize(
    ("bounds", "expected"),
    [
        ({"start": 1, "end": 3}, "b"),
        ({"start": 0, "end": 2}, "a"),
        ({"start": 1, "end": 2}, ""),
        ({"start": 3}, "bc"),
        ({"start": 4, "end": 99}, "c"),
        ({"start": 99}, ""),
        ({"end": 5}, "c"),
        ({"end": 99}, "abc"),
        ({"end": 0}, ""),
    ],
)
def test_a_scan_range_takes_the_records_that_start_in_it(bounds, expected):
    found = values("SELECT _1 FROM S3Object", "a,\nb,\nc,\n", scan_range=ScanRange(**bounds))

    assert found == [[letter] for letter in expected]


@pytest.mark.parametrize(
    ("kind", "data"),
    [
        (HEADED, '\ufeff#note\r\n\r\nk,v\r\n1,"é,"\r\n\r\n2,b\r\n3,c'),
        (CsvInput(file_header_info="IGNORE", record_delimiter="\r\n"), "k\r\n1\r\n22\r\n333\r\n"),
        (CsvInput(record_delimiter="|~"), "a|~|~b~|~c||~d"),
        (LINES, '{"a":"é"}\n\n[2]\r\n3\n'),
    ],
)
def test_adjacent_scan_ranges_give_each_record_once(kind, data):
    size = len(data.encode())
    for step in range(1, size):
        ranges = [ScanRange(start=at, end=at + step - 1) for at in range(0, size, step)]
        found = [row for one in ranges for row in rows(ALL, data, kind, scan_range=one)]

        assert found == rows(ALL, data, kind)


def test_a_scan_range_reads_little_else():
    data = "n\n" + "1234\n" * 1_000_000
    result = execute(ALL, data, HEADED, scan_range=ScanRange(start=3_000_000, end=3_000_049))

    assert result.text == '{"n":"1234"}\n' * 10
    assert result.fetched_bytes < 20_000


@pytest.mark.parametrize(
    ("output", "expected"),
    [
        (CsvOutput(), 'a b,"c,d","e""f","g\nh",,,1.50,true\n'),
        (CsvOutput(quote_fields="ALWAYS"), '"a b","c,d","e""f","g\nh","","","1.50","true"\n'),
        (
            CsvOutput(field_delimiter=" ", record_delimiter="\r\n", quote_character="'"),
            "'a b' c,d e\"f 'g\nh'   1.50 true\r\n",
        ),
        (CsvOutput(quote_escape_character="\\"), 'a b,"c,d","e\\"f","g\nh",,,1.50,true\n'),
    ],
)
def test_csv_output(output, expected):
    sql = "SELECT 'a b', 'c,d', 'e\"f', 'g\nh', NULL, MISSING, 1.50, TRUE FROM S3Object"

    assert execute(sql, "x", CSV, output).text == expected


def test_whole_records_as_csv():
    assert execute(ALL, 'a,"b,c"\n"d",e\n', CSV, CsvOutput()).text == 'a,"b,c"\nd,e\n'
    assert execute(ALL, '{"a":1,"b":"x"}\n{}\n2', LINES, CsvOutput()).text == "1,x\n\n2\n"
    with fails("InvalidDataType", "JSON output"):
        execute(ALL, '{"a":{}}', LINES, CsvOutput())


def test_json_output_has_its_own_delimiter():
    output = JsonOutput(record_delimiter=",")

    assert execute(ALL, "a\nb\n", CSV, output).text == '{"_1":"a"},{"_1":"b"},'


def test_an_unpaired_surrogate_survives_only_as_json():
    assert execute(ALL, r'{"a":"\ud800"}', LINES).text == '{"a":"\\ud800"}\n'
    with fails("InvalidTextEncoding"):
        execute(ALL, r'{"a":"\ud800"}', LINES, CsvOutput())


@pytest.mark.parametrize("columns", ["_1, _1", "CHAR_LENGTH(_1 || _1)"])
def test_a_result_has_at_most_one_mib(columns):
    with fails("OverMaxRecordSize"):
        execute(f"SELECT {columns} FROM S3Object", "x" * 600_000)


def test_a_long_scan_reports_progress_and_the_records_so_far(monkeypatch):
    monkeypatch.setattr(engine, "REPORT_EVERY_S", 0)
    events = execute(ALL, "a\nb\n", CSV, CsvOutput(), piece_bytes=2).events

    assert [one for one in events if isinstance(one, Progress)] == [
        Progress(2, 2, 0),
        Progress(4, 4, 2),
    ]


@pytest.mark.parametrize(
    ("kind", "compression"),
    [
        (DOCUMENT, "NONE"),
        (CsvInput(record_delimiter="||"), "NONE"),
        (CSV, "GZIP"),
        (CsvInput(allow_quoted_record_delimiter=True), "NONE"),
    ],
)
def test_input_that_cannot_be_split_has_no_scan_range(kind, compression):
    with fails("UnsupportedScanRangeInput"):
        rows(ALL, "", kind, compression=compression, scan_range=ScanRange(start=0))


def test_parquet_is_not_compressed_as_a_whole():
    with fails("InvalidCompressionFormat"):
        rows(ALL, "", ParquetInput(), compression="GZIP")


@pytest.mark.parametrize(
    "options",
    [
        {"field_delimiter": "\n"},
        {"field_delimiter": '"'},
        {"field_delimiter": r"\t"},
        {"record_delimiter": ""},
        {"quote_character": "''"},
        {"comments": "//"},
    ],
)
def test_unusable_csv_options_are_refused(options):
    with fails("InvalidRequestParameter"):
        CsvInput(**options)
