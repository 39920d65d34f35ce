"""Lifecycle rules through S3, applied by the store's own workers."""

from datetime import UTC, datetime, timedelta

import pytest

PAST = datetime(2020, 1, 1, tzinfo=UTC)
RULES = [
    {"ID": "old form", "Status": "Disabled", "Prefix": "", "Expiration": {"Date": PAST}},
    {
        "ID": "tagged",
        "Status": "Enabled",
        "Filter": {
            "And": {"Prefix": "a/", "Tags": [{"Key": "k", "Value": "<v>"}], "ObjectSizeLessThan": 9}
        },
        "Expiration": {"Days": 3},
    },
    {
        "ID": "tidy",
        "Status": "Enabled",
        "Filter": {},
        "Expiration": {"ExpiredObjectDeleteMarker": True},
        "NoncurrentVersionExpiration": {"NoncurrentDays": 2, "NewerNoncurrentVersions": 4},
        "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 1},
    },
]


def test_rules_come_back_as_set_and_announce_the_expiry(s3, bucket):
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": RULES})
    assert s3.get_bucket_lifecycle_configuration(Bucket=bucket)["Rules"] == RULES

    put = s3.put_object(Bucket=bucket, Key="a/1", Tagging="k=%3Cv%3E")
    head = s3.head_object(Bucket=bucket, Key="a/1")

    day = head["LastModified"] + timedelta(days=4)
    assert (
        put["Expiration"]
        == head["Expiration"]
        == f'expiry-date="{day:%a, %d %b %Y} 00:00:00 GMT", rule-id="tagged"'
    )
    assert "Expiration" not in s3.put_object(Bucket=bucket, Key="a/2")


@pytest.mark.parametrize(
    ("rule", "code"),
    [
        ("", "InvalidRequest"),
        ("<Expiration><Days>0</Days></Expiration>", "InvalidArgument"),
        ("<Expiration><Date>2030-01-01T12:00:00Z</Date></Expiration>", "InvalidArgument"),
        ("<Filter>logs/</Filter><Expiration><Days>1</Days></Expiration>", "MalformedXML"),
        (
            "<Filter><Prefx>a</Prefx></Filter><Expiration><Days>1</Days></Expiration>",
            "MalformedXML",
        ),
    ],
)
def test_a_bad_rule_is_not_saved(raw, bucket, rule, code):
    body = (
        ""
        f"<LifecycleConfiguration><Rule><Status>Enabled</Status>{rule}</Rule></LifecycleConfiguration>"
    )

    assert raw("PUT", f"/{bucket}?lifecycle", body=body.encode()).code == code
    assert raw("GET", f"/{bucket}?lifecycle").status == 404


def test_a_pass_can_be_run_and_waited_for(store, s3, bucket):
    for key in ("logs/a", "logs0"):
        s3.put_object(Bucket=bucket, Key=key, Body=b"x")
    rule = {"Status": "Enabled", "Filter": {"Prefix": "logs/"}, "Expiration": {"Date": PAST}}
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule]})

    assert store.manage_json("jobs", "run", "lifecycle", "--wait")["state"] == "done"

    assert [row["Key"] for row in s3.list_objects_v2(Bucket=bucket)["Contents"]] == ["logs0"]
