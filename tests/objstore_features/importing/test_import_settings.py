"""The bucket settings that an import carries over."""

import json

import pytest
from botocore.exceptions import ClientError

from buckets import control
from objstore_features.importing import settings


@pytest.mark.parametrize(
    ("block_status", "effect", "is_carried"),
    [(404, "Allow", True), (403, "Allow", False), (503, "Allow", False), (403, "Deny", True)],
)
def test_a_public_policy_needs_the_public_access_block(bucket, block_status, effect, is_carried):
    statement = {"Effect": effect, "Principal": "*", "Action": "s3:GetObject"}
    statement["Resource"] = f"arn:aws:s3:::{bucket}/*"
    policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]})

    class Source:
        def __getattr__(self, operation):
            def answer(**_):
                if operation == "get_bucket_policy":
                    return {"Policy": policy, "ResponseMetadata": {}}
                status = block_status if operation == "get_public_access_block" else 404
                raise ClientError({"ResponseMetadata": {"HTTPStatusCode": status}}, operation)

            return answer

    left_out = dict(settings.carry(Source(), control.get(bucket), "import"))

    assert ("policy" in control.get(bucket).documents) == is_carried
    assert ("policy" not in left_out) == is_carried


def test_imported_rules_do_not_expire_objects_that_were_written_here(api, bucket):
    rules = {"Rules": [{"Status": "Enabled", "Expiration": {"Days": 1}}]}

    class Source:
        def __getattr__(self, operation):
            return lambda **_: {
                "ResponseMetadata": {},
                **(rules if "lifecycle" in operation else {}),
            }

    api.put(f"buckets/{bucket}/objects/own", b"x", expect=200)
    assert list(dict(settings.carry(Source(), control.get(bucket), "import"))) == ["lifecycle"]
    assert "lifecycle" not in control.get(bucket).documents


def test_a_policy_in_another_order_is_the_same_policy(bucket):
    def source(actions):
        statement = {"Effect": "Allow", "Principal": "*", "Action": actions}
        statement["Resource"] = f"arn:aws:s3:::{bucket}/*"
        policy = {"Policy": json.dumps({"Version": "2012-10-17", "Statement": [statement]})}

        class Source:
            def __getattr__(self, operation):
                return lambda **_: (
                    {"ResponseMetadata": {}} | (policy if "policy" in operation else {})
                )

        return Source()

    actions = ["s3:GetObject", "s3:PutObject"]
    for order in (actions, actions[::-1]):
        assert list(settings.carry(source(order), control.get(bucket), "import")) == []
    assert "policy" in control.get(bucket).documents
