"""Each how-to starts with its purpose and an example that a test runs."""

import pytest

from tests.manual.examples import DOCS, HOW_TOS, OWN_TEST, ends_with, examples
from tests.support.repository import REPOSITORY


@pytest.mark.parametrize("page", HOW_TOS)
def test_a_how_to_starts_with_its_purpose_and_a_tested_example(page):
    text = (DOCS / page).read_text()
    _title, purpose, *_, marker = (opening := text.partition("```")[0]).split("\n\n")

    assert not purpose.startswith(("#", "|", "-"))
    assert marker.startswith("<!-- test")
    assert len(opening.splitlines()) <= 30
    assert len(examples(page)) == text.count("<!-- test"), "a marker is malformed"


@pytest.mark.parametrize("page", HOW_TOS)
def test_the_result_of_a_how_to_is_checked(page):
    if page in OWN_TEST:
        assert f'"{page}"' in (REPOSITORY / OWN_TEST[page]).read_text()
    else:
        assert any(example.output for example in examples(page))


@pytest.mark.parametrize(
    ("expected", "matches"),
    [
        ("size 12", True),
        ("id ...\nsize 12", True),
        ("id 7\n...", True),
        ("size 1", False),
        ("12", False),
        ("id 7", False),
    ],
)
def test_output_is_compared_with_the_last_whole_lines(expected, matches):
    assert ends_with("created\nid    7\nsize  12\n", expected) is matches
