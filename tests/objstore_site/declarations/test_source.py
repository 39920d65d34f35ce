"""Reading files as people save them, within limits."""

import json

import pytest

from objstore_site.declarations.source import MAX_BYTES, InvalidFile, Source

VALUE = {"tags": {"mood": "é😀"}}
TEXT = "tags:\n  mood: é😀\n"
ALIASES = "a0: &a0 text\n" + "".join(f"a{n + 1}: &a{n + 1} [*a{n}, *a{n}]\n" for n in range(25))


@pytest.fixture
def read(tmp_path):
    def content(data):
        (tmp_path / "file").write_bytes(data if isinstance(data, bytes) else data.encode())
        return Source(tmp_path / "file").content

    return content


@pytest.mark.parametrize(
    "data",
    [
        TEXT.replace("\n", "\r\n").encode("utf-8-sig"),
        TEXT.encode("utf-16"),
        f"---\n{TEXT}---\n",
        json.dumps(VALUE, indent="\t"),
        json.dumps(VALUE, separators=(",", ":")),
    ],
)
def test_encodings_and_layouts_give_the_same_values(read, data):
    assert read(data) == VALUE


def test_text_that_looks_like_another_type_is_kept(read):
    found = read("010: [no, 0123, 1.10, 12:30, 2012-10-17, 12, true, '5']")
    assert found == {"010": ["no", "0123", "1.10", "12:30", "2012-10-17", 12, True, "5"]}


def test_own_keys_replace_merged_ones(read):
    assert read("a: &a {x: 1, y: 1}\nb: {y: 2, <<: *a}")["b"] == {"x": 1, "y": 2}


INVALID = {
    ":1: Expected sections": "",
    ":2: a is given twice": "a: 1\na: 2",
    ":2: Invalid syntax": "a: 1\nsecret_key: hunter2: x",
    ":3: .*one document": "a: 1\n---\nb: 2",
    ":1: Tags": "a: !hunter2 x",
    ":2: Save the file as UTF-8": b"a: 1\nb: caf\xe9",
    ":1: Expected valid text": 'a: "\\0"',
    ":1: Nesting": "a: &a {<<: *a}",
    "Nesting": "- " * 5000,
    "aliases expanded": ALIASES.replace("text", "text" * 1000),
    "larger than": "#" * (MAX_BYTES + 1),
}


@pytest.mark.parametrize("message", INVALID)
def test_a_bad_file_is_refused_without_quoting_it(read, message):
    with pytest.raises(InvalidFile, match=message) as caught:
        read(INVALID[message])
    assert "hunter2" not in str(caught.value)
