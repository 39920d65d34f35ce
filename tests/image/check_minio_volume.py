"""The image on drives that MinIO wrote as root, as it does in its own image."""

import json
import os

from tests.image.container import Container
from tests.support.local_store import wait_for
from tests.support.minio import ROOT_VARIABLES
from tests.support.minio_history import switched
from tests.support.minio_history.server import SECRET_KEY, Endpoint

COMMAND = ["server", "/data/d{1...4}", "--console-address", ":9001", "--accept-unreadable=1"]
VARIABLES = ROOT_VARIABLES | {"MINIO_KMS_SECRET_KEY": SECRET_KEY}


def test_the_volume_is_served_unchanged_and_then_converted(volume):
    drives, expected = switched.unpack_golden(volume)
    for path in volume.rglob("*"):
        os.chown(path, 0, 0)
    before, s3 = switched.minio_files(drives), Endpoint("http://127.0.0.1:9000").s3

    def status():
        return container.execute("objstore", "volume", "status", "--json").stdout

    with Container(COMMAND, volumes={"/data": volume}, variables=VARIABLES) as container:
        container.wait_for_line("objstore is ready")
        assert container.main_process().uids() == (900, 900, 900)
        switched.assert_same_objects(s3, expected)
        assert switched.minio_files(drives) == before

        done = container.execute("objstore", "volume", "convert", "--yes")
        assert done.returncode == 0, done.stdout + done.stderr
        wait_for(
            lambda: json.loads(status())["state"] == "converted",
            "the conversion",
            within_s=600,
            tail=status,
        )

        left = {str(path.relative_to(one)) for one in drives for path in one.glob("[!.]*/**/*")}
        assert left == {"plain/sse-c", "plain/sse-c/xl.meta"}
        container.kill_and_start()
        container.wait_for_line("objstore is ready")
        switched.assert_same_objects(s3, expected)
