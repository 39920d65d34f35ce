"""A live store archives to an S3 server, which one of its own buckets stands for."""

import json
import random

import pytest
from botocore.exceptions import ClientError


def test_an_object_is_archived_to_s3_and_restored(store, account, s3, bucket, tmp_path):
    s3.create_bucket(Bucket=f"{bucket}-tier")
    options = {
        "endpoint_url": store.access.endpoint,
        "region_name": "us-east-1",
        "bucket_name": f"{bucket}-tier",
        "access_key": account.access_key,
        "secret_key": account.secret_key,
    }
    file = tmp_path / "options.json"
    file.write_text(json.dumps(options), "utf-8-sig")
    store.manage("tier", "add", "OFFSITE", "--backend", "s3", "--options-file", str(file))
    content, target = random.Random(1).randbytes(9 << 20), {"Bucket": bucket, "Key": "a"}
    s3.put_object(**target, Body=content, StorageClass="OFFSITE")
    store.manage("jobs", "run", "transition", "--wait")

    headers = s3.head_object(**target)["ResponseMetadata"]["HTTPHeaders"]
    assert headers["x-objstore-durability"] == "remote"
    with pytest.raises(ClientError, match="InvalidObjectState"):
        s3.get_object(**target)
    s3.restore_object(
        **target, RestoreRequest={"Days": 1, "GlacierJobParameters": {"Tier": "Bulk"}}
    )
    store.manage("jobs", "run", "restore", "--wait")
    restored = s3.get_object(**target)
    assert restored["Restore"].startswith('ongoing-request="false", expiry-date=')
    assert restored["Body"].read() == content
