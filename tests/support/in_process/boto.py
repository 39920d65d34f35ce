"""boto3 clients whose requests go straight to the in-process gateway."""

import io
from contextlib import contextmanager
from functools import cache
from urllib.parse import urlsplit

import boto3
import pytest
from botocore.awsrequest import AWSResponse
from botocore.config import Config
from botocore.exceptions import ClientError
from urllib3 import HTTPResponse

from objstore_core.tenants import credentials
from tests.support.asgi import ENDPOINT
from tests.support.raw_asgi import Request, plain


@cache
def _session():
    return boto3.Session(region_name="us-east-1")


def boto_client(api):
    key = credentials.add_key(api.user)
    client = _session().client(
        "s3",
        endpoint_url=ENDPOINT,
        aws_access_key_id=key.access_key,
        aws_secret_access_key=key.secret_key,
        config=Config(
            s3={"addressing_style": "path"},
            retries={"max_attempts": 0},
            request_checksum_calculation="when_required",
        ),
    )

    def send(request, **_):
        url, body = urlsplit(request.url), request.body or b""
        request.headers.setdefault("host", url.netloc)
        headers = [
            (name.lower().encode(), value if isinstance(value, bytes) else value.encode())
            for name, value in request.headers.items()
        ]
        answer = api.site.send_s3(
            Request(
                method=request.method,
                path=url.path.encode(),
                query=url.query.encode(),
                headers=tuple(headers),
                body=body.read() if hasattr(body, "read") else body,
            )
        )
        raw = HTTPResponse(io.BytesIO(answer.body), preload_content=False)
        received = {name.decode(): value.decode("latin-1") for name, value in answer.headers}
        return AWSResponse(request.url, answer.status, received, raw)

    client.meta.events.register("before-send", send)
    return client


@contextmanager
def refused(code, match=None):
    with pytest.raises(ClientError, match=match) as caught:
        yield
    assert caught.value.response["Error"]["Code"] == code


def posted_form(s3, bucket, key, text):
    """A signed browser upload, for `Site.send_s3`."""
    fields = s3.generate_presigned_post(bucket, key)["fields"] | {"file": text}
    body = "".join(
        f'--b\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n{value}\r\n'
        for name, value in fields.items()
    )
    form = {"content-type": "multipart/form-data; boundary=b"}
    return plain("POST", f"/{bucket}", f"{body}--b--\r\n".encode(), form)


def read(s3, bucket, key, **options):
    return s3.get_object(Bucket=bucket, Key=key, **options)["Body"].read()


def upload_parts(s3, bucket, key, parts, create=None, each=None):
    """A part is bytes, or the arguments of an UploadPartCopy."""
    where = {"Bucket": bucket, "Key": key}
    where["UploadId"] = s3.create_multipart_upload(**where, **create or {})["UploadId"]
    where |= each or {}
    listed = []
    for number, part in enumerate(parts, start=1):
        if isinstance(part, bytes):
            sent = s3.upload_part(**where, PartNumber=2 * number, Body=part)
        else:
            sent = s3.upload_part_copy(**where, PartNumber=2 * number, **part)["CopyPartResult"]
        listed.append({"PartNumber": 2 * number, "ETag": sent["ETag"]})
    return s3.complete_multipart_upload(**where, MultipartUpload={"Parts": listed})


def post_form(user, bucket, fields):
    conditions = [{name: value} for name, value in fields.items()]
    signed = boto_client(user).generate_presigned_post(bucket, "new", fields, conditions)["fields"]
    body = "".join(
        f'--b\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n{value}\r\n'
        for name, value in (signed | {"file": "data"}).items()
    )
    form = {"content-type": "multipart/form-data; boundary=b"}
    return user.site.send_s3(plain("POST", f"/{bucket}", f"{body}--b--\r\n".encode(), form))
