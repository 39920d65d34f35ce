"""A requirement that is not pinned is missing from every fresh environment."""

import re

from tests.support.repository import REPOSITORY


def names(pattern):
    texts = "\n".join(file.read_text() for file in (REPOSITORY / "requirements").glob(pattern))
    return {re.sub(r"[_.]", "-", name.lower()) for name in re.findall(r"^\w[\w.-]*", texts, re.M)}


def test_every_requirement_is_pinned():
    assert names("*.in") - names("*.txt") == set()
