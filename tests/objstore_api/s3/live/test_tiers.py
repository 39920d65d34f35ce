"""A live store archives to an S3 server, which one of its own buckets stands for."""

import json
import random

import pytest
from botocore.exceptions import ClientError

from objects.tiers import remote
from objstore_core.base.errors import TierUnavailable
from objstore_core.base.io import bridge
from tests.support.dripping import HTTP_BODY, dripping
from tests.support.nodes import wait_until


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
    content, target = random.Random(1).randbytes(17 << 20), {"Bucket": bucket, "Key": "a"}
    s3.put_object(**target, Body=content, StorageClass="OFFSITE")
    store.manage("jobs", "run", "transition", "--wait")

    headers = s3.head_object(**target)["ResponseMetadata"]["HTTPHeaders"]
    assert headers["x-objstore-durability"] == "remote"
    assert store.manage_json("cluster", "verify", "--tier", "OFFSITE")["remote"]["bytes"] == len(
        content
    )
    with pytest.raises(ClientError, match="InvalidObjectState"):
        s3.get_object(**target)
    s3.restore_object(
        **target, RestoreRequest={"Days": 1, "GlacierJobParameters": {"Tier": "Bulk"}}
    )
    store.manage("jobs", "run", "restore", "--wait")
    restored = s3.get_object(**target)
    assert restored["Restore"].startswith('ongoing-request="false", expiry-date=')
    assert restored["Body"].read() == content


def s3_tier(endpoint, account, bucket):
    options = {"endpoint_url": endpoint, "region_name": "us-east-1", "bucket_name": bucket}
    options |= {"access_key": account.access_key, "secret_key": account.secret_key}
    return remote.RemoteTier("DIRECT", "s3", options | {"location": "prefix"})


@pytest.mark.parametrize("versioning", ["Enabled", "Suspended"])
def test_deleting_from_a_versioned_bucket_frees_every_version(
    store, account, s3, bucket, versioning
):
    tier = s3_tier(store.access.endpoint, account, bucket)
    bridge.run(tier.put("older", b"from before versioning"))
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    for name in ("blob-1", "blob-1", "blob-10", "hidden"):
        bridge.run(tier.put(name, b"content"))
    s3.delete_object(Bucket=bucket, Key="prefix/hidden")
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": versioning})
    bridge.run(tier.put("blob-1", b"content"))

    for name in ("older", "blob-1", "hidden", "absent"):
        bridge.run(tier.delete(name))

    left = s3.list_object_versions(Bucket=bucket)
    assert [one["Key"] for one in left["Versions"]] == ["prefix/blob-10"]
    assert "DeleteMarkers" not in left


def test_an_s3_tier_that_drips_its_answer_is_cut_off(account, monkeypatch):
    monkeypatch.setattr(remote, "TIMEOUT_S", 2.0)
    with dripping(HTTP_BODY) as peer:
        with pytest.raises(TierUnavailable, match="did not answer"):
            bridge.run(s3_tier(peer.url, account, "bucket").get("blob"))
        wait_until(lambda: not peer.connected())
