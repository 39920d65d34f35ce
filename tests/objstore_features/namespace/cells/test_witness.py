"""Two cells and a witness."""

import subprocess
import sys
from contextlib import contextmanager

import pytest

from tests.support.cells import add_standby, put, read, wait_for_standby, wait_until_connected
from tests.support.local_store import free_ports

pytestmark = [pytest.mark.cluster, pytest.mark.extended, pytest.mark.timeout(900)]


def command_of(home, *arguments):
    entry = "import sys; from objstore_site.cli import main; sys.exit(main())"
    return [sys.executable, "-c", entry, "witness", "--home", str(home), *arguments]


@contextmanager
def witness(home, *arguments):
    with subprocess.Popen(command_of(home, *arguments)) as process:
        try:
            yield
        finally:
            process.terminate()
    assert process.returncode == 0


def test_a_witness_lets_one_of_two_cells_take_over_from_the_other(east, west, tmp_path, capfd):
    bucket, address = east.bucket(versioned=True), f"127.0.0.1:{free_ports(2)[0]}"
    add_standby(bucket, east, west)
    turning_on = ("namespace", "set", "--auto-failover", "on")
    assert "needs three sites" in west.store.command(*turning_on).stderr
    started = west.store.manage_json(*turning_on, "--witness", address, "--max-lag", "5m")
    assert (started["state"], started["max_lag_s"]) == ("starting", 300)
    with witness(tmp_path, started["witness_token"]):
        west.wait(lambda: west.sql("SELECT FROM namespace_holding WHERE leased <> ''"), "the lease")
    emptied = command_of(tmp_path / "emptied", started["witness_token"])
    refused = subprocess.run(emptied, timeout=45, check=False)
    assert (refused.returncode, "has lost its data" in capfd.readouterr().err) == (1, True)
    with witness(tmp_path):
        west.wait(lambda: "lease service" not in west.problems(), "the witness to return")
        put(east, bucket, "k")
        wait_for_standby(bucket, east, west)
        east.store.kill_everything()
        west.wait(lambda: west.role(bucket) == "", "the failover")
        assert put(west, bucket, "k", b"new")
        assert west.get("namespace")["directory"] == "west"

    # Alone, it cannot know that nobody has taken the directory, until an operator says so.
    west.wait(lambda: "The directory has no lease" in west.problems(), "the lease to end")
    assert "has no lease" in west.rest("POST", "access-keys", 503, json={}).text
    west.store.manage("namespace", "set", "--auto-failover", "off")
    west.rest("POST", "access-keys", json={})
    east.start()
    wait_for_standby(bucket, west, east)
    assert read(east.patient, bucket, "k") == b"new"
    east.rest("POST", "namespace/promote")
    west.rest("DELETE", "namespace/notices")
    wait_until_connected(east, west)
