"""CSV as people save it gives the right rows or a named error."""

import csv
import io

import pytest
from hypothesis import given
from hypothesis import strategies as st

from objects.select.readers.csv_records import CsvParser
from objects.select.request import CsvInput, ScanRange
from objstore_core.base.errors import StoreError
from tests.support.select import ALL, HEADED, fails, rows, values

MIB = 1 << 20
MULTILINE = {"allow_quoted_record_delimiter": True}


@pytest.mark.parametrize("piece_bytes", [1, MIB])
@pytest.mark.parametrize(
    ("data", "options", "expected"),
    [
        ("a,é\nc,d", {}, [["a", "é"], ["c", "d"]]),
        ('\ufeff"a",b\r\n\r\nc,"d"\r\n\n', {}, [["a", "b"], ["c", "d"]]),
        ("a,b\rc,d\r", {"record_delimiter": "\r"}, [["a", "b"], ["c", "d"]]),
        ('a,"b\nb"\r\nc,d\r\n', {"record_delimiter": "\r\n"}, [["a", "b\nb"], ["c", "d"]]),
        ("a,b\nb|c,d|", {"record_delimiter": "|"}, [["a", "b\nb"], ["c", "d"]]),
        ('a;1,5;"x;y"\n', {"field_delimiter": ";"}, [["a", "1,5", "x;y"]]),
        ("a\t\tb\n", {"field_delimiter": "\t"}, [["a", "", "b"]]),
        ('a::"b::c"::\n', {"field_delimiter": "::"}, [["a", "b::c", ""]]),
        ('""" a , b """,5" nail,""\n', {}, [['" a , b "', '5" nail', ""]]),
        ("'a,''b',\"c\n", {"quote_character": "'"}, [["a,'b", '"c']]),
        ('"a,b"\n', {"quote_character": ""}, [['"a', 'b"']]),
        (r'"a\"b\\","c\d",e\f', {"quote_escape_character": "\\"}, [['a"b\\', "c\\d", "e\\f"]]),
        ('"a\r\n\r\n#b",c\r\nd\r\n', MULTILINE, [["a\r\n\r\n#b", "c"], ["d"]]),
        ('# it"s a note\na,#b\n', {}, [["a", "#b"]]),
        ("#a\n;b\n", {"comments": ";"}, [["#a"]]),
        ("#a\n", {"comments": ""}, [["#a"]]),
        ("#note\n\nh\na\n", {"file_header_info": "IGNORE"}, [["a"]]),
        ("a\0b,\u2028\x0c\n", {}, [["a\0b", "\u2028\x0c"]]),
        ("", {}, []),
    ],
)
def test_dialects(data, options, expected, piece_bytes):
    assert values(ALL, data, CsvInput(**options), piece_bytes=piece_bytes) == expected


def test_ragged_rows_keep_every_field():
    data = "a,b\n1\n2,3,4\n"

    assert rows(ALL, data, HEADED) == [{"a": "1"}, {"a": "2", "b": "3", "_3": "4"}]
    assert values("SELECT a FROM S3Object WHERE b IS MISSING", data, HEADED) == [["1"]]


def test_header_names_match_despite_a_byte_order_mark_and_spaces():
    sql = 'SELECT id, "unit price" FROM S3Object'

    assert values(sql, "\ufeffid, unit price \r\n1,2\r\n", HEADED) == [["1", "2"]]


def test_a_repeated_header_name_loses_no_column():
    assert rows(ALL, "a,a\n1,2\n", HEADED) == [{"a": "1", "_2": "2"}]


def test_an_ignored_header_has_no_names():
    with fails("MissingHeaderName", "USE"):
        rows("SELECT a FROM S3Object", "a\n1\n", CsvInput(file_header_info="IGNORE"))


def test_the_wrong_field_delimiter_is_pointed_out():
    with fails("MissingHeaderName", "'a;b'; check the field delimiter"):
        rows("SELECT a FROM S3Object", "a;b\n1;2\n", HEADED)


@pytest.mark.parametrize(
    ("data", "options", "code", "message"),
    [
        ('a\n"b\nc"\n', {}, "CSVEscapingRecordDelimiter", "line 2"),
        ('a\n"b\nc\n', MULTILINE, "CSVParsingError", "line 2 is never closed"),
        ('a\n"b"c\n', {}, "CSVUnescapedQuote", "line 2"),
        ("a,b\rc,d\r", {}, "CSVParsingError", "RecordDelimiter"),
        ("a,b\nc,d\n", {"record_delimiter": "\r\n"}, "CSVParsingError", "RecordDelimiter"),
        ("a,café\n".encode("cp1252"), {}, "InvalidTextEncoding", "Byte 5"),
        ("a,é".encode()[:-1], {}, "InvalidTextEncoding", "Byte 2"),
        ("a,b\n".encode("utf-16"), {}, "InvalidTextEncoding", "UTF-16"),
        ("a,b\n".encode("utf-16-le"), {}, "InvalidTextEncoding", "UTF-16"),
    ],
)
def test_malformed_input_gets_a_named_error(data, options, code, message):
    with fails(code, message):
        rows(ALL, data, CsvInput(**options))


@pytest.mark.parametrize(
    ("record", "ending"),
    [("x" * MIB, "\r\n"), ("é" * (MIB // 2), ""), ('"' + "x" * (MIB - 4) + '\nx"', "\n")],
    ids=["ascii", "two-byte", "quoted"],
)
def test_a_record_has_at_most_one_mib(record, ending):
    count, options = "SELECT COUNT(*) FROM S3Object", CsvInput(**MULTILINE)

    assert values(count, f"a\n{record}{ending}", options) == [[2]]
    with fails("OverMaxRecordSize", "ine 2"):
        values(count, f"a\n{record},{ending}", options)


@given(
    st.lists(st.lists(st.text('a,"\r\n é', max_size=4), min_size=1, max_size=3), max_size=4),
    st.integers(1, 20),
)
def test_what_the_csv_module_writes_is_read_back(records, piece_bytes):
    file = io.StringIO()
    csv.writer(file).writerows(records)

    assert values(ALL, file.getvalue(), CsvInput(**MULTILINE), piece_bytes=piece_bytes) == records


@given(st.text('a,"\r\n# ', max_size=14), st.booleans())
def test_the_fast_paths_agree_with_the_full_parser(text, is_multiline):
    def outcome(parser):
        try:
            return [record for batch in parser.batches([text.encode()]) for record in batch]
        except StoreError as error:
            return str(error)

    fast, full = (CsvParser(CsvInput(allow_quoted_record_delimiter=is_multiline)) for _ in "12")
    full._split_plain = lambda *_: None

    assert outcome(fast) == outcome(full)


@pytest.mark.parametrize("scan_range", [None, ScanRange(start=3)])
def test_a_delimiter_hint_is_not_the_header(scan_range):
    data, options = (
        "\ufeffsep=;\r\na;b\r\n1;2\r\n",
        CsvInput(file_header_info="USE", field_delimiter=";"),
    )

    assert rows(ALL, data, options, scan_range=scan_range) == [{"a": "1", "b": "2"}]
    with fails("CSVParsingError", "delimiter is ';'"):
        rows(ALL, data, HEADED, scan_range=scan_range)


def test_a_header_that_looks_like_a_comment_needs_a_decision():
    data = "#,name\n1,x\n2,y\n"

    with fails("CSVParsingError", "Set Comments"):
        rows(ALL, data, HEADED)
    assert rows(ALL, data, CsvInput(file_header_info="USE", comments=""))[0] == {
        "#": "1",
        "name": "x",
    }
    assert rows(ALL, data, CsvInput(file_header_info="USE", comments="#")) == [{"1": "2", "x": "y"}]
    assert rows(ALL, "#,,\r\n# note, more\r\na\r\n1", HEADED) == [{"a": "1"}]
