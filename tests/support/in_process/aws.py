"""boto3 clients whose requests go to the in-process gateway instead of a socket."""

import json
from functools import cached_property
from io import BytesIO
from urllib.parse import urlsplit

import boto3
import pytest
from botocore.awsrequest import AWSResponse
from botocore.config import Config
from botocore.exceptions import ClientError
from urllib3 import HTTPResponse

from tests.support.raw_asgi import Request

_SESSION = boto3.Session()


def document(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": list(statements)})


def allow(action, resource="*", **more):
    return {"Effect": "Allow", "Action": action, "Resource": resource, **more}


def trust(principal, action="sts:AssumeRole", kind="AWS", **more):
    return document({"Effect": "Allow", "Action": action, "Principal": {kind: principal}, **more})


def error_of(call, **parameters):
    with pytest.raises(ClientError) as raised:
        call(**parameters)
    return raised.value.response["Error"]["Code"]


def send(site, method, url, headers=(), body=b""):
    target = urlsplit(url)
    sent = {"host": target.netloc, "content-length": str(len(body))}
    sent |= {name.lower(): value for name, value in dict(headers).items()}
    pairs = tuple((n.encode(), v if isinstance(v, bytes) else v.encode()) for n, v in sent.items())
    path = (target.path or "/").encode()
    query = target.query.encode()
    return site.send_s3(Request(method=method, path=path, query=query, headers=pairs, body=body))


class Aws:
    """The clients of one set of credentials."""

    def __init__(self, site, credentials):
        self.site, self.credentials = site, credentials

    @classmethod
    def of(cls, api):
        signer = api.signer
        keys = {"AccessKeyId": signer.access_key, "SecretAccessKey": signer._secret}
        return cls(api.site, keys)

    iam = cached_property(lambda self: self.client("iam"))
    sts = cached_property(lambda self: self.client("sts"))
    s3 = cached_property(lambda self: self.client("s3", signature_version="s3v4"))

    def client(self, service, **options):
        client = _SESSION.client(
            service,
            endpoint_url="http://127.0.0.1:9000",
            region_name="us-east-1",
            aws_access_key_id=self.credentials["AccessKeyId"],
            aws_secret_access_key=self.credentials["SecretAccessKey"],
            aws_session_token=self.credentials.get("SessionToken"),
            config=Config(retries={"max_attempts": 0}, **options),
        )
        client.meta.events.register("before-send", self._send)
        return client

    def _send(self, request, **_):
        body = request.body.read() if hasattr(request.body, "read") else request.body or b""
        body = body.encode() if isinstance(body, str) else body
        response = send(self.site, request.method, request.url, request.headers.items(), body)
        headers = {name.decode(): value.decode() for name, value in response.headers}
        raw = HTTPResponse(BytesIO(response.body), preload_content=False)
        return AWSResponse(request.url, response.status, headers, raw)

    def new_user(self, name, *statements):
        arn = self.iam.create_user(UserName=name)["User"]["Arn"]
        if statements:
            text = document(*statements)
            self.iam.put_user_policy(UserName=name, PolicyName="own", PolicyDocument=text)
        user = Aws(self.site, self.iam.create_access_key(UserName=name)["AccessKey"])
        user.arn = arn
        return user

    def new_role(self, name, trust_policy, *statements):
        role = self.iam.create_role(RoleName=name, AssumeRolePolicyDocument=trust_policy)["Role"]
        if statements:
            text = document(*statements)
            self.iam.put_role_policy(RoleName=name, PolicyName="own", PolicyDocument=text)
        return role["Arn"]

    def assume(self, arn, **options):
        issued = self.sts.assume_role(RoleArn=arn, **{"RoleSessionName": "work", **options})
        return Aws(self.site, issued["Credentials"])

    def listing(self, bucket):
        """What listing a bucket answers: `OK` or an error code."""
        try:
            self.s3.list_objects_v2(Bucket=bucket)
        except ClientError as error:
            return error.response["Error"]["Code"]
        return "OK"
