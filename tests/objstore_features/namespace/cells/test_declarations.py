"""`objstore apply` in a namespace, whose directory is the cell east."""

import json

import pytest

from tests.support.cells import wait_for_standby

pytestmark = pytest.mark.cluster

FILE = """
keys:
  declared-key: {user: root, secret_key: declared-secret}
buckets:
  declared-east: {cell: east, tags: {home: east}}
  declared-west: {tags: {home: west}, versioning: true, standby: east}
"""


@pytest.mark.extended
def test_each_cell_applies_its_part_of_one_file_and_names_the_rest(east, west, tmp_path):
    def skipped(cell, *flags):
        done = cell.store.command("apply", str(tmp_path / "store.yaml"), "--json", *flags)
        assert done.returncode == 3, done.stderr
        return json.loads(done.stdout)["skipped"]

    (tmp_path / "store.yaml").write_text(FILE)
    skipped(west, "--dry-run")
    assert east.sql("SELECT name FROM namespace_bucket WHERE name = 'declared-west'") == []

    key, bucket = skipped(west)
    assert "Only the directory cell east" in key
    assert "The cell east creates" in bucket
    wait_for_standby("declared-west", west, east)
    assert "standby: east" in west.store.manage("export")
    (bucket,) = skipped(east)
    assert "is in the cell west" in bucket

    s3 = west.client("declared-key", "declared-secret")
    for home in ("east", "west"):
        tags = s3.get_bucket_tagging(Bucket=f"declared-{home}")["TagSet"]
        assert tags == [{"Key": "home", "Value": home}]
