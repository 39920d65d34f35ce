"""The tags of buckets by S3 Control, as Terraform reads and writes them."""

from __future__ import annotations

from urllib.parse import urlsplit

import boto3
import pytest
from botocore.awsrequest import AWSRequest
from botocore.client import BaseClient
from botocore.config import Config

from tests.objstore_api.s3.live.refusals import refused
from tests.support.accounts import Account

ACCOUNT = "123456789012"


@pytest.fixture(scope="module")
def control(account: Account) -> BaseClient:
    """It puts the account's id before the host's name; no resolver here need know such names."""

    def to_loopback(request: AWSRequest, **_: object) -> None:
        address = urlsplit(request.url)
        request.headers["Host"] = address.netloc
        request.url = address._replace(netloc=f"127.0.0.1:{address.port}").geturl()

    client = boto3.client(
        "s3control",
        endpoint_url=account.endpoint.replace("127.0.0.1", "localhost"),
        aws_access_key_id=account.access_key,
        aws_secret_access_key=account.secret_key,
        region_name="us-east-1",
        config=Config(retries={"max_attempts": 0}),
    )
    client.meta.events.register("before-sign", to_loopback)
    return client


def of(bucket: str) -> dict[str, str]:
    return {"AccountId": ACCOUNT, "ResourceArn": f"arn:aws:s3:::{bucket}"}


def tags(*pairs: str) -> list[dict[str, str]]:
    return [{"Key": pair[0], "Value": pair[1:]} for pair in pairs]


def test_tags_are_added_and_taken_away_one_by_one(control, s3, bucket: str) -> None:
    assert control.list_tags_for_resource(**of(bucket))["Tags"] == []

    control.tag_resource(**of(bucket), Tags=tags("a1", "b1", "c1"))
    control.tag_resource(**of(bucket), Tags=tags("b2"))
    control.untag_resource(**of(bucket), TagKeys=["a", "c", "unknown"])

    assert control.list_tags_for_resource(**of(bucket))["Tags"] == tags("b2")
    assert s3.get_bucket_tagging(Bucket=bucket)["TagSet"] == tags("b2")


def test_a_set_that_would_grow_too_large_stays_as_it_is(control, s3, bucket: str) -> None:
    many = [{"Key": str(number), "Value": ""} for number in range(50)]
    control.tag_resource(**of(bucket), Tags=many)

    with refused(400, "BadRequest"):
        control.tag_resource(**of(bucket), Tags=tags("a1"))

    assert len(s3.get_bucket_tagging(Bucket=bucket)["TagSet"]) == 50


@pytest.mark.parametrize("arn", ["arn:aws:sns:::{}", "arn:aws:s3:::{}/key", "arn:aws:s3"])
def test_what_is_no_bucket_has_no_tags_here(control, bucket: str, arn: str) -> None:
    with pytest.raises(control.exceptions.ClientError) as caught:
        control.list_tags_for_resource(AccountId=ACCOUNT, ResourceArn=arn.format(bucket))

    assert caught.value.response["ResponseMetadata"]["HTTPStatusCode"] == 400


def test_a_bucket_may_be_called_like_its_path(s3) -> None:
    s3.create_bucket(Bucket="v20180820")
    s3.put_object(Bucket="v20180820", Key="tags/a", Body=b"content")

    assert s3.get_object(Bucket="v20180820", Key="tags/a")["Body"].read() == b"content"
