"""A real MinIO that a test can configure, stop and start again."""

from contextlib import suppress

import pytest
from botocore.exceptions import BotoCoreError, ClientError

from benchmarks.peers import INSTALLED, Server
from objstore_site.embedded import programs
from tests.support.accounts import client_for
from tests.support.local_store import wait_for

ROOT = ("minio-root", "minio-root-secret")
ROOT_VARIABLES = {"MINIO_ROOT_USER": ROOT[0], "MINIO_ROOT_PASSWORD": ROOT[1]}


class Minio:
    """One drive, which it can serve at one address after another."""

    def __init__(self, cleanup, variables):
        if failure := programs.fetch(INSTALLED / "minio-server", ["minio-server"]):
            pytest.skip(f"NOT TESTED: conda-forge gave no minio-server: {failure}")
        self.server = Server(INSTALLED / "minio-server", cleanup)
        self.server.environment |= ROOT_VARIABLES | variables
        self.server.environment |= {"MINIO_BROWSER": "off", "MINIO_UPDATE": "off"}

    def start(self, port):
        def is_ready():
            with suppress(BotoCoreError, ClientError):
                return client_for(url, *ROOT).list_buckets()

        url = f"http://127.0.0.1:{port}"
        self.process = self.server.spawn("minio", "server", f"--address=127.0.0.1:{port}", "drive")
        wait_for(is_ready, "MinIO")
        return url

    def stop(self):
        self.process.terminate()
        self.process.wait()
