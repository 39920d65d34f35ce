"""Which keys a notification rule matches."""

import pytest

from buckets.configuration.notifications import NotificationRule, target_arn

EVENT = "s3:ObjectCreated:Put"


@pytest.mark.parametrize("side", ["prefix", "suffix"])
@pytest.mark.parametrize(
    ("text", "key", "expected"),
    [
        ("day%3D1", "day=1", True),
        ("day%3d1", "day=1", True),
        ("day%3D1", "day%3D1", True),
        ("day=1", "day=1", True),
        ("day=1", "day%3D1", False),
        ("my+files", "my files", True),
        ("c++", "c++", True),
        ("c%2B", "c ", False),
        ("%C3%A9", "é", True),
        ("100%", "100%", True),
        ("%FF", "\N{REPLACEMENT CHARACTER}", False),
    ],
)
def test_a_filter_matches_as_written_and_url_decoded(side, text, key, expected):
    rule = NotificationRule(arn=target_arn("hook"), events=[EVENT], **{side: text})

    assert rule.matches(EVENT, key) == expected
