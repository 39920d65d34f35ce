"""A store grown from one host to three by the manual is rebuilt whole without its first host."""

import os
import re
import secrets
import shutil
import subprocess
from contextlib import ExitStack

import pytest

from tests.support.accounts import client_for, patient_client
from tests.support.directories import store_directory
from tests.support.local_store import SMALL, LocalStore, wait_for

# Packs stay open as long as they do by default, so only a join can end the first host's.
SETTINGS = {name: value for name, value in SMALL.items() if "_PACKING_" not in name}
SETTINGS["OBJSTORE_NODES_DESCRIPTORS"] = "false"
pytestmark = [pytest.mark.extended, pytest.mark.timeout(900)]


class Host(LocalStore):
    def __init__(self, folder, address, drive_count):
        super().__init__(folder / "home", SETTINGS)
        self.folder, self.address = folder, address
        self.drives = [folder / f"disk{number}" for number in range(drive_count)]
        for drive in self.drives:
            drive.mkdir(parents=True)


@pytest.fixture
def hosts(drive_counts):
    # The embedded servers have fixed ports, so each run takes addresses of its own.
    network = f"127.78.{secrets.randbelow(250)}"
    with ExitStack() as stack:
        root = stack.enter_context(store_directory())
        made = [
            Host(root / f"host{number}", f"{network}.{number}", count)
            for number, count in enumerate(drive_counts, 1)
        ]
        for host in made:
            stack.callback(host.kill_everything)
        yield made


@pytest.mark.parametrize(
    ("drive_counts", "policy"),
    [
        ((1, 1, 1), "rep-3"),
        ((3, 3, 3), "ec-6-3"),
        ((4, 4, 4), "ec-6-3"),
        # No drive paths: three nodes of four directories.
        ((0, 3, 3), "ec-6-3"),
        ((1, 3, 4), "ec-4-3"),
        ((4, 3, 1), "ec-4-3"),
    ],
)
def test_the_first_host_is_destroyed_once_status_allows_it(hosts, policy, database, redis_url):
    first, second, third = hosts
    first.manage("cluster", "init", "--address", first.address, "--zone", "rack-1")
    first.skip_migrations()
    first.run_command += map(str, first.drives)
    first.start()
    is_warned = "is on the system disk" in (first.home / "runner.log").read_text()
    assert is_warned == any(drive.stat().st_dev == os.stat("/").st_dev for drive in first.drives)
    s3, access, written = patient_client(first), first.access, {}
    s3.create_bucket(Bucket="grown")
    s3.put_bucket_versioning(Bucket="grown", VersioningConfiguration={"Status": "Enabled"})

    def write(stage):
        for key, size in (("small", 100), ("large", 5 << 20), (f"{stage}/gone", 10)):
            body = os.urandom(size)
            version = s3.put_object(Bucket="grown", Key=key, Body=body)["VersionId"]
            written[key, version] = body
        s3.delete_object(Bucket="grown", Key=key, VersionId=version)
        del written[key, version]

    write("alone")
    for number, host in enumerate((second, third), 2):
        token = first.manage("cluster", "token").strip()
        options = ("--address", host.address, "--zone", f"rack-{number}")
        host.manage("cluster", "join", token, *options, *map(str, host.drives))
        host.start()
    write("joined")
    url, operator = first.console()

    def status_allows_it():
        status = operator.get(f"{url}/api/v1/cluster/status").json()
        survived = (status["tolerance"]["nodes"], status["stored"]["tolerance"]["nodes"])
        is_journaled = status["feed"]["journal_lag_s"] == 0
        return status["tolerance"]["policy"] == policy and min(survived) >= 1 and is_journaled

    wait_for(status_allows_it, "status to promise a node", within_s=240, tail=first.log_tail)

    first.kill_everything()
    shutil.rmtree(first.folder)
    for host in (second, third):
        host.kill_everything()
        host._settings |= {"DATABASE_URL": database, "REDIS_URL": redis_url}
    report = rebuild(second, third)

    assert (report["gaps"], report["versions_unreadable"]) == ([], 0)
    for host in (second, third):
        host.start(wait=False)
    second.wait_until_ready()
    third.wait_until_ready()
    endpoint = f"http://127.0.0.1:{third.environment()['OBJSTORE_S3_PORT']}"
    s3 = client_for(endpoint, access.access_key, access.secret_key)
    listed = s3.list_object_versions(Bucket="grown")["Versions"]
    assert {(one["Key"], one["VersionId"]) for one in listed} == set(written)
    for (key, version), body in written.items():
        assert s3.get_object(Bucket="grown", Key=key, VersionId=version)["Body"].read() == body


def rebuild(here, other):
    with subprocess.Popen(
        [*other.manage_command, "rebuild", "--serve"],
        cwd=other.directory,
        env=other.environment(),
        stderr=subprocess.PIPE,
        text=True,
    ) as server:
        try:
            url = re.search(r"http://\S+", server.stderr.readline())[0]
            return here.manage_json("rebuild", "--node", url)
        finally:
            server.terminate()
