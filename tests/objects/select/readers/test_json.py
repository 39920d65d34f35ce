"""JSON Lines and JSON documents."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.select import ALL, DOCUMENT, LINES, execute, fails, rows, values

BOTH = pytest.mark.parametrize("kind", [LINES, DOCUMENT], ids=["lines", "document"])
COUNT = "SELECT COUNT(*) FROM S3Object"
VALUES = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text(max_size=3),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.sampled_from("ab"), inner),
    max_leaves=8,
)


@BOTH
@pytest.mark.parametrize("piece_bytes", [1, 1000])
def test_root_values_are_records(kind, piece_bytes):
    data = '\ufeff{"a":"é"}\r\n\r\n [1] {"b":null}\n7'

    assert rows(ALL, data, kind, piece_bytes=piece_bytes) == [
        {"a": "é"},
        {"_1": [1]},
        {"b": None},
        {"_1": 7},
    ]
    assert rows(ALL, " \n", kind) == rows(ALL, "", kind) == []


@BOTH
def test_numbers_keep_their_digits(kind):
    record = '{"a":123456789012345678901234567890,"b":0.10000000000000000000001,"c":1E+400}\n'

    assert execute(ALL, record, kind).text == record


def test_a_document_larger_than_a_record_is_read_by_its_path():
    data = json.dumps({"items": [{"n": n, "pad": "x" * 1000} for n in range(2000)]}, indent=1)

    assert values("SELECT SUM(i.n) FROM S3Object[*].items[*] i", data, DOCUMENT) == [[1999000]]
    assert execute(f"{ALL}[*].items[*] LIMIT 1", data, DOCUMENT).fetched_bytes < len(data)
    with fails("OverMaxRecordSize", "path"):
        rows(ALL, data, DOCUMENT)


@BOTH
def test_a_huge_string_is_refused_before_it_is_read_whole(kind):
    with fails("OverMaxRecordSize"):
        rows(COUNT, '{"a":"' + "x" * 3_000_000, kind)


@BOTH
@pytest.mark.parametrize(
    "data", ['{"a":1', '{"a":NaN}', "{'a':1}", '{"a":1},', '"\x01"', "9" * 5000, "1e" + "9" * 30]
)
def test_invalid_json_is_refused(kind, data):
    with fails("JSONParsingError"):
        rows(ALL, data, kind)


def test_a_document_given_as_lines_is_pointed_out():
    with fails("JSONParsingError", "line 2.*DOCUMENT"):
        rows(ALL, '{}\n{\n"a": 1\n}', LINES)


@BOTH
@pytest.mark.parametrize("path", ["", "[*][*]", "[*].other"])
def test_values_nest_up_to_a_hundred_levels(kind, path):
    assert len(rows(ALL + path, "[" * 100 + "]" * 100, kind)) == 1
    for depth in (101, 50_000):
        with fails("JSONParsingError", "100 levels"):
            rows(ALL + path, "[" * depth + "]" * depth, kind)


@given(VALUES, st.lists(st.sampled_from([".a", ".B", ".*", "[*]", "[1]"]), max_size=3))
def test_both_types_follow_a_path_alike(value, steps):
    sql, data = f"{ALL}[*]{''.join(steps)}", json.dumps(value)

    assert rows(sql, data, DOCUMENT) == rows(sql, data, LINES)


@BOTH
def test_a_string_that_is_cut_off_at_the_end_is_an_error(kind):
    with fails("JSONParsingError"):
        rows(ALL, '"whole"\n"cut', kind)


@pytest.mark.parametrize("piece_bytes", [1, 1000])
def test_a_document_does_not_replace_an_unpaired_surrogate(piece_bytes):
    def read(data):
        return values(ALL, data, DOCUMENT, piece_bytes=piece_bytes)

    assert read(r'"\ud83d\ude00 \\ud83d "') == [["\U0001f600 \\ud83d "]]
    for data in (r'"\ud83d"', r'"\\\ud83d\u0041"', r'"\ud83d\ud83d\ude00"'):
        with fails("JSONParsingError", "surrogate"):
            read(data)
