"""MinIO's admin calls and probes reach the right cell, also beside a bucket named `minio`."""

import json
from urllib.parse import urlsplit

import pytest
import requests
from minio import MinioAdmin
from minio.credentials import StaticProvider

from tests.support.cells import error_code

pytestmark = pytest.mark.cluster

SECRET = "a-secret-key"


def admin_at(cell):
    keys = cell.store.access
    credentials = StaticProvider(keys.access_key, keys.secret_key)
    endpoint = urlsplit(cell.endpoint).netloc
    return MinioAdmin(endpoint=endpoint, credentials=credentials, secure=False)


def test_any_cell_takes_admin_calls(east, west):
    bucket, admin = east.bucket(), admin_at(west)
    west.s3.create_bucket(Bucket="minio")
    west.s3.put_object(Bucket="minio", Key="health/live", Body=b"an object")
    admin.user_add("minio-user", SECRET)
    admin.policy_set("readwrite", user="minio-user")
    assert "minio-user" in admin_at(east).user_list()

    reading = {"Effect": "Allow", "Action": ["s3:GetObject"], "Resource": ["arn:aws:s3:::*"]}
    admin.add_service_account(access_key="minio-key", secret_key=SECRET)
    app = west.client("minio-key", SECRET)
    app.put_object(Bucket="minio", Key="k")
    admin.update_service_account(access_key="minio-key", policy={"Statement": [reading]})
    assert error_code(app.put_object, Bucket="minio", Key="k") == "AccessDenied"

    admin.bucket_quota_set(bucket, 1)
    assert json.loads(admin.bucket_quota_get(bucket))["quota"] == 1
    assert error_code(east.s3.put_object, Bucket=bucket, Key="k", Body=b"12") == "QuotaExceeded"

    probe = requests.get(f"{east.endpoint}/minio/health/live", timeout=60)
    assert (probe.status_code, probe.content) == (200, b"")
    assert east.s3.get_object(Bucket="minio", Key="health/live")["Body"].read() == b"an object"
    admin.delete_service_account("minio-key")
    admin.user_remove("minio-user")
