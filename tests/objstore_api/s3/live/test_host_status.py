"""What a live host tells its operator: the debug routes, and readiness by role."""

from objstore_core.base.config import Config
from objstore_site.processes.readiness import probe_roles
from tests.support.local_store import wait_for


def test_debug_routes_count_requests(store, bucket):
    url, session = store.console()
    created = wait_for(
        lambda: session.get(f"{url}/debug/performance").json()["operations"].get("CreateBucket"),
        "the request to be counted",
    )
    assert 0 < created["p50_at_most_s"] <= created["p99_at_most_s"]
    assert (
        session.get(f"{url}/debug/vars").json()["metrics"]["s3_auth_success_total"][0]["value"] > 0
    )


def test_ready_speaks_for_the_configured_roles(store, tmp_path):
    def probe(home):
        return probe_roles(
            Config.from_env({"OBJSTORE_HOME": str(home), "OBJSTORE_METRICS_ROLES": "node,worker"}),
            5,
        )

    wait_for(lambda: probe(store.home)[0] == 200, "the worker to start")
    (tmp_path / "run" / "roles").mkdir(parents=True)
    (tmp_path / "run" / "roles" / "node").touch()
    assert probe(tmp_path) == (503, "Not running: node, worker\n")


def test_the_space_report_tells_old_versions_and_uploads_from_live_data(store, s3, bucket):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    key = {"Bucket": bucket, "Key": "key"}
    for _ in range(2):
        s3.put_object(**key, Body=bytes(1 << 20))
    upload = s3.create_multipart_upload(**key)["UploadId"]
    s3.upload_part(**key, UploadId=upload, PartNumber=1, Body=bytes(1 << 20))

    found = store.manage_json("cluster", "space")

    sizes = {one["use"]: one["bytes"] for one in found["lines"]}
    assert found["unmeasured_nodes"] == []
    assert sum(sizes.values()) - sizes["other_programs"] - sizes["reserve"] == found["store_bytes"]
    assert sum(sizes.values()) + found["free_bytes"] == found["size_bytes"]
    assert sizes["journal"] > 0
    assert found["estimated"] or min(sizes["live"], sizes["old_versions"], sizes["uploads"]) > 0
