"""A bucket's configuration reads back as it was written, so that Terraform sees no drift."""

import json
from dataclasses import fields
from datetime import UTC, datetime

import pytest

from buckets import control
from buckets.configuration.access_logging import BucketLogging
from buckets.configuration.lifecycle import LifecycleConfiguration, LifecycleRule
from tests.support.in_process.boto import boto_client, refused

TAG = {"Key": "z", "Value": ""}
DAY = datetime(2099, 1, 1, tzinfo=UTC)


def without_metadata(response):
    return {name: value for name, value in response.items() if name != "ResponseMetadata"}


@pytest.mark.parametrize(
    "form",
    [
        {},
        {"Prefix": ""},
        {"Filter": {}},
        {"Filter": {"Prefix": ""}},
        {"Filter": {"Tag": TAG}},
        {"Filter": {"ObjectSizeGreaterThan": 0}},
        {"Filter": {"And": {"Prefix": "a/"}}},
        {"Filter": {"And": {"Tags": [TAG]}}},
        {"Filter": {"And": {"Tags": [TAG, {"Key": "a", "Value": "b"}], "ObjectSizeLessThan": 9}}},
        {"Expiration": {"Days": 3, "ExpiredObjectDeleteMarker": False}},
        {"Transitions": [{"Date": DAY, "StorageClass": "GLACIER"}]},
        {"AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 2}},
    ],
    ids=str,
)
def test_a_lifecycle_rule_keeps_its_form(s3, bucket, form):
    noncurrent = {"NoncurrentDays": 1, "NewerNoncurrentVersions": 2}
    rules = [{"ID": "r", "Status": "Disabled", "NoncurrentVersionExpiration": noncurrent, **form}]

    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": rules})

    assert s3.get_bucket_lifecycle_configuration(Bucket=bucket)["Rules"] == rules


def test_the_form_of_a_rule_is_stored_without_a_field_that_earlier_releases_refuse(s3, bucket):
    rule = {"Status": "Enabled", "Filter": {"And": {"Prefix": "a"}}, "Expiration": {"Days": 1}}
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule]})

    [stored] = json.loads(control.get(bucket).configuration.get(LifecycleConfiguration).dumps())

    assert stored["has_filter_element"]
    assert set(stored) == {field.name for field in fields(LifecycleRule)} - {"has_and_element"}


CORS_RULE = {
    "ID": "r",
    "AllowedOrigins": ["https://b.example", "*"],
    "AllowedMethods": ["PUT", "GET"],
    "AllowedHeaders": ["X-B", "x-a"],
    "ExposeHeaders": ["ETag"],
    "MaxAgeSeconds": 0,
}
ROUTING_RULES = [
    {
        "Condition": {"KeyPrefixEquals": "", "HttpErrorCodeReturnedEquals": "404"},
        "Redirect": {"ReplaceKeyPrefixWith": "", "HttpRedirectCode": "302"},
    },
    {"Redirect": {"HostName": "a.example", "Protocol": "https", "ReplaceKeyWith": "a?b#c"}},
]


@pytest.mark.parametrize(
    ("part", "argument", "document"),
    [
        ("cors", "CORSConfiguration", {"CORSRules": [CORS_RULE]}),
        ("website", "WebsiteConfiguration", {"RedirectAllRequestsTo": {"HostName": "a.example"}}),
        (
            "website",
            "WebsiteConfiguration",
            {"IndexDocument": {"Suffix": "i.html"}, "RoutingRules": ROUTING_RULES},
        ),
        (
            "encryption",
            "ServerSideEncryptionConfiguration",
            {"Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}]},
        ),
        (
            "ownership_controls",
            "OwnershipControls",
            {"Rules": [{"ObjectOwnership": "ObjectWriter"}]},
        ),
    ],
)
def test_other_parts_read_back_as_written(s3, bucket, part, argument, document):
    getattr(s3, f"put_bucket_{part}")(Bucket=bucket, **{argument: document})

    read = without_metadata(getattr(s3, f"get_bucket_{part}")(Bucket=bucket))

    assert read.get(argument, read) == document


def test_eventbridge_is_refused_as_not_implemented(s3, bucket):
    with refused("NotImplemented"):
        s3.put_bucket_notification_configuration(
            Bucket=bucket, NotificationConfiguration={"EventBridgeConfiguration": {}}
        )


def test_versioning_shows_that_mfa_delete_is_disabled(s3, bucket):
    written = {"Status": "Enabled", "MFADelete": "Disabled"}
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration=written)

    assert without_metadata(s3.get_bucket_versioning(Bucket=bucket)) == written


def test_only_the_owner_can_be_the_payer(s3, other, bucket):
    def set_payer(client, payer):
        client.put_bucket_request_payment(
            Bucket=bucket, RequestPaymentConfiguration={"Payer": payer}
        )

    set_payer(s3, "BucketOwner")
    with refused("NotImplemented"):
        set_payer(s3, "Requester")
    with refused("AccessDenied"):
        set_payer(boto_client(other), "BucketOwner")
    assert s3.get_bucket_request_payment(Bucket=bucket)["Payer"] == "BucketOwner"


@pytest.mark.parametrize("key_format", [{}, {"TargetObjectKeyFormat": {"SimplePrefix": {}}}])
def test_the_key_format_of_logs_reads_back_as_it_was_written(api, s3, bucket, key_format):
    written = {"TargetBucket": api.new_bucket(), "TargetPrefix": "", **key_format}
    s3.put_bucket_acl(Bucket=written["TargetBucket"], ACL="log-delivery-write")
    s3.put_bucket_logging(Bucket=bucket, BucketLoggingStatus={"LoggingEnabled": written})

    assert s3.get_bucket_logging(Bucket=bucket)["LoggingEnabled"] == written
    assert "has_key_format" not in control.get(bucket).configuration.get(BucketLogging).dumps()
