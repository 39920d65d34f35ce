"""Snippets that connect common clients to a bucket."""

from __future__ import annotations

from django.http import HttpRequest, HttpResponse
from django.http.request import split_domain_port

from core.config import config
from core.names import check_bucket_name
from dashboard.pages.buckets.base import BucketPage
from dashboard.router import page
from objects.services.presign import public_endpoint

SNIPPETS = {
    "Credentials": """\
export AWS_ACCESS_KEY_ID=...
export AWS_SECRET_ACCESS_KEY=...
export AWS_DEFAULT_REGION={region}""",
    "awscli": "aws --endpoint-url {endpoint} s3 ls s3://{bucket}/",
    "boto3": """\
import boto3

s3 = boto3.client("s3", endpoint_url="{endpoint}")
s3.put_object(Bucket="{bucket}", Key="hello.txt", Body=b"Hello")""",
    "rclone": """\
rclone config create objstore s3 provider=Other env_auth=true endpoint={endpoint} region={region}
rclone ls objstore:{bucket}""",
    "django-storages": """\
STORAGES = {{
    "default": {{
        "BACKEND": "storages.backends.s3.S3Storage",
        "OPTIONS": {{"endpoint_url": "{endpoint}", "bucket_name": "{bucket}"}},
    }},
    "staticfiles": {{"BACKEND": "django.contrib.staticfiles.storage.StaticFilesStorage"}},
}}""",
}


@page("buckets/<str:bucket>/connect/", "bucket_connect")
class ConnectView(BucketPage):
    tab = "connect"

    def get(self, request: HttpRequest, bucket: str) -> HttpResponse:
        check_bucket_name(bucket)
        endpoint = public_endpoint(split_domain_port(request.get_host())[0])
        values = {"bucket": bucket, "endpoint": endpoint, "region": config().s3.region}
        return self.show(
            "connect", snippets={name: text.format(**values) for name, text in SNIPPETS.items()}
        )
