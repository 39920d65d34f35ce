"""An audit trail follows its bucket between cells."""

import json

import pytest

from tests.support.cells import (
    add_standby,
    cut,
    fail_over,
    keys_of,
    move,
    put,
    wait_for_standby,
    wait_until_connected,
)

pytestmark = pytest.mark.cluster


@pytest.mark.extended
def test_a_trail_is_complete_after_a_move_a_stale_read_and_a_failover(east, west):
    bucket, vault = east.bucket(versioned=True), east.bucket(versioned=True)
    lock = {"enabled": True, "mode": "GOVERNANCE", "days": 1}
    east.rest("PUT", f"buckets/{vault}/object-lock", json=lock)
    east.rest("POST", f"buckets/{vault}/log-sources", json={"source_bucket": bucket})
    east.rest("PUT", f"buckets/{bucket}/audit", json={"target_bucket": vault, "reads": True})
    put(east, bucket, "first")
    move(bucket, east, west)
    put(west, bucket, "moved")
    add_standby(bucket, west, east)
    with cut(east, west):
        east.s3.get_object_tagging(Bucket=bucket, Key="moved")
        fail_over(west, east, bucket)
        put(east, bucket, "failed over")
    wait_until_connected(east, west)
    wait_for_standby(bucket, east, west)

    def is_delivered():
        hurry = "UPDATE job SET run_at = now() WHERE family = 'audit' RETURNING 1"
        return not east.sql(hurry) + west.sql(hurry)

    east.wait(is_delivered, "the delivery")
    # A file whose acknowledgement was lost in the cut is sent again, and has two equal versions.
    names = set(keys_of(east, vault))
    files = [east.s3.get_object(Bucket=vault, Key=name)["Body"] for name in names]
    records = [json.loads(line)["record"] for file in files for line in file.iter_lines()]
    changes = sorted(one["key"] for one in records if one["type"] == "change")
    assert changes == ["failed over", "first", "moved"], json.dumps(records)
    actions = {one["action"] for one in records}
    assert "GetObjectTagging" in actions
    assert not actions & {"audit.delete", "bucket.delete"}
    assert east.get(f"buckets/{bucket}/audit/verification")["intact"]
    verified = west.store.manage_json("audit", "verify", bucket)
    assert (verified["records"], len(verified["unchecked"])) == (len(records), 1)
