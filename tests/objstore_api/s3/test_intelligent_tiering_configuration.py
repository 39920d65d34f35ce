"""The four Intelligent-Tiering configuration operations."""

import pytest

from tests.support.commands import run_json
from tests.support.in_process.boto import refused

TAGS = [{"Key": "a", "Value": "<1>"}, {"Key": "b", "Value": ""}]


def tierings(**days):
    return {"Tierings": [{"Days": n, "AccessTier": f"{name}_ACCESS"} for name, n in days.items()]}


def put(s3, bucket, name="a", **changes):
    wanted = {"Id": name, "Status": "Enabled", **tierings(ARCHIVE=90), **changes}
    s3.put_bucket_intelligent_tiering_configuration(
        Bucket=bucket, Id=name, IntelligentTieringConfiguration=wanted
    )
    return wanted


@pytest.mark.parametrize(
    "changes",
    [
        {},
        {"Status": "Disabled", "Filter": {"Prefix": " é&"}, **tierings(DEEP_ARCHIVE=180)},
        {"Filter": {"Tag": TAGS[0]}, **tierings(ARCHIVE=729, DEEP_ARCHIVE=730)},
        {"Filter": {"And": {"Prefix": "logs/", "Tags": TAGS}}},
    ],
)
def test_a_configuration_is_returned_as_it_was_sent(api, s3, bucket, changes):
    wanted, where = put(s3, bucket, **changes), {"Bucket": bucket, "Id": "a"}
    url = f"buckets/{bucket}/intelligent-tiering"
    api.put(url, api.get(url).json(), expect=200)
    stored = s3.get_bucket_intelligent_tiering_configuration(**where)
    assert stored["IntelligentTieringConfiguration"] == wanted
    for _ in range(2):
        s3.delete_bucket_intelligent_tiering_configuration(**where)
    with refused("NoSuchConfiguration"):
        s3.get_bucket_intelligent_tiering_configuration(**where)
    assert run_json("tiering", "rules", bucket) == []


def test_bad_configurations_change_nothing(s3, bucket):
    for code, changes in (
        ("InvalidArgument", tierings(ARCHIVE=89)),
        ("InvalidArgument", tierings(ARCHIVE=731)),
        ("InvalidArgument", tierings(DEEP_ARCHIVE=179)),
        ("InvalidArgument", tierings(ARCHIVE=200, DEEP_ARCHIVE=200)),
        ("InvalidArgument", {"Tierings": tierings(ARCHIVE=90)["Tierings"] * 2}),
        ("InvalidArgument", {"Id": "other"}),
        ("InvalidArgument", {"name": "a b"}),
        ("InvalidTag", {"Filter": {"And": {"Tags": TAGS * 2}}}),
        ("MalformedXML", tierings(INFREQUENT=90)),
        ("MalformedXML", tierings()),
        ("MalformedXML", {"Status": "On"}),
    ):
        with refused(code):
            put(s3, bucket, **changes)
    assert run_json("tiering", "rules", bucket) == []


def test_a_thousand_configurations_are_listed_in_pages(api, s3, bucket):
    names = [f"{number:04}" for number in range(1000)]
    rules = [{"id": name, "archive_days": 90} for name in reversed(names)]
    api.put(f"buckets/{bucket}/intelligent-tiering", {"rules": rules}, expect=200)
    put(s3, bucket, names[0])
    with refused("TooManyConfigurations"):
        put(s3, bucket, "another")
    listed, token = [], {}
    for remaining in range(9, -1, -1):
        page = s3.list_bucket_intelligent_tiering_configurations(Bucket=bucket, **token)
        listed += [one["Id"] for one in page["IntelligentTieringConfigurationList"]]
        assert page["IsTruncated"] == bool(remaining)
        token = {"ContinuationToken": page.get("NextContinuationToken")}
    assert listed == names
