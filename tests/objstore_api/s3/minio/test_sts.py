"""AssumeRole without a role."""

import json
from urllib.parse import urlsplit

import boto3
import pytest
from botocore.exceptions import ClientError
from minio import Minio, S3Error
from minio.credentials import AssumeRoleProvider


def client(service, account, access_key, secret_key, token=None):
    session = boto3.Session(access_key, secret_key, token, region_name="us-east-1")
    return session.client(service, endpoint_url=account.endpoint)


def test_the_policy_cuts_down_the_callers_rights(account, s3, bucket):
    s3.put_object(Bucket=bucket, Key="a", Body=b"data")
    allowed = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::*"}
    policy = json.dumps({"Version": "2012-10-17", "Statement": [allowed]})
    provider = AssumeRoleProvider(
        sts_endpoint=account.endpoint,
        access_key=account.access_key,
        secret_key=account.secret_key,
        policy=policy,
    )
    address = urlsplit(account.endpoint).netloc
    session = Minio(address, credentials=provider, secure=False, region="us-east-1")
    assert session.get_object(bucket, "a").read() == b"data"
    with pytest.raises(S3Error, match="AccessDenied"):
        session.remove_object(bucket, "a")


def test_a_session_has_no_more_than_its_key_and_ends_with_it(account, bucket):
    iam = client("iam", account, account.access_key, account.secret_key)
    iam.create_user(UserName=bucket)
    iam.attach_user_policy(
        UserName=bucket, PolicyArn="arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"
    )
    key = iam.create_access_key(UserName=bucket)["AccessKey"]
    sts = client("sts", account, key["AccessKeyId"], key["SecretAccessKey"])
    no_role = {"RoleArn": "arn:xxx:xxx:xxx:xxxx", "RoleSessionName": "anything"}
    with pytest.raises(ClientError, match="ValidationError"):
        sts.assume_role(**no_role, Tags=[{"Key": "a", "Value": "b"}])
    issued = sts.assume_role(**no_role)["Credentials"]
    secrets = [issued[name] for name in ("AccessKeyId", "SecretAccessKey", "SessionToken")]
    s3 = client("s3", account, *secrets)
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 0
    with pytest.raises(ClientError, match="AccessDenied"):
        s3.put_object(Bucket=bucket, Key="a", Body=b"")
    with pytest.raises(ClientError, match="AccessDenied"):
        client("sts", account, *secrets).assume_role(**no_role)
    iam.delete_access_key(UserName=bucket, AccessKeyId=key["AccessKeyId"])
    with pytest.raises(ClientError, match=r"InvalidAccessKeyId|InvalidToken"):
        s3.list_objects_v2(Bucket=bucket)
