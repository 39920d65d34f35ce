"""A remote's error is classified by its code, whatever its message says."""

import pytest

from objstore_features.replication.errors import InvalidParts, Refused
from objstore_features.replication.targets.http import error_of


@pytest.mark.parametrize(
    ("code", "expected"),
    [("InvalidPart", InvalidParts), ("InvalidPartOrder", InvalidParts), ("BadDigest", Refused)],
)
def test_only_the_code_says_that_an_upload_must_start_again(code, expected):
    assert type(error_of(400, code, "The key is InvalidPart.txt")) is expected
