"""Reclaim, scrub, add and drain on a live store, over both paths to the drives."""

import json
import shutil

import pytest

from objstore_site.management.commands.rebuild import home_drives
from storage_nodes.formats.shard_file import HEADER_SIZE
from tests.support.directories import matching
from tests.support.local_store import SMALL, running_store, wait_for
from tests.support.resting import Resting

pytestmark = [pytest.mark.cluster, pytest.mark.timeout(600)]


class Operator(Resting):
    def __init__(self, store):
        super().__init__(store, seed=1)
        self.url, self.session = store.console()

    def api(self, method, path, status=None, /, **body):
        answer = self.session.request(method, f"{self.url}/api/v1/{path}", json=body or None)
        assert answer.status_code == status if status else answer.ok, answer.text
        return answer.json() if answer.content else None

    def finish(self, family):
        waiting = "SELECT 1 FROM job WHERE family = %s"
        wait_for(lambda: not self.sql(waiting, family), family, within_s=90, tail=self.tail)

    def shards(self, drive):
        return matching(self.folders[drive], "shards/*/*/*")


def reclaim(operator):
    operator.put("coded", [700_000] * 14)
    operator.put("copies", [300_000] * 8, "rep-3")
    for number in range(1, 7):
        operator.api("DELETE", f"buckets/copies/objects/{number}")
        del operator.bodies[f"/copies/{number}"]

    operator.api("POST", "cluster/reclaim")
    operator.finish("reclaim")

    used = sum(file.stat().st_size for drive in operator.folders for file in operator.shards(drive))
    assert used <= 1.6 * 14 * 700_000 + 3.1 * 2 * 300_000
    space = operator.api("GET", "cluster/status")["space"]
    assert space["live_bytes"] == pytest.approx(used, rel=0.1)
    assert space["staged_bytes"] + space["garbage_bytes"] < 10_000


def scrub(operator):
    for bucket in ("coded", "copies"):
        path = f"buckets/{bucket}/object-shards/0"
        [segment] = operator.api("GET", path)["segments"]
        name = segment["id"].replace("-", "")
        [file] = operator.folders[segment["shards"][-1]["drive"]].glob(f"shards/*/*/{name}.*")
        with file.open("r+b") as opened:
            opened.seek(HEADER_SIZE + 100)
            opened.write(b"bit rot")
        with operator.paused("repair"):
            operator.api("POST", path)
            operator.finish("scrub")
            *intact, damaged = operator.api("GET", path)["segments"][0]["shards"]
            assert damaged["state"] == "corrupt"
            assert all(shard["verified_at"] for shard in intact)
            assert operator.api("GET", f"buckets/{bucket}/redundancy")["levels"][0]["degraded"]
    operator.finish("repair")
    assert not operator.api("GET", "cluster/status")["segments"]["degraded"]


def add(operator):
    path = operator.folders[13] = operator.store.home / "new drive"
    operator.api("POST", "drives", 400, path=str(path))
    operator.api("POST", "drives", 400, path=str(operator.folders[1] / "shards"))
    path.mkdir()

    assert operator.api("POST", "drives", path=str(path))["id"] == 13

    operator.finish("rebalance")
    assert operator.shards(13)
    assert path in home_drives(operator.store.home)


def drain(operator, *, restart):
    drive, folder = next(one for one in operator.folders.items() if any(one[1].glob("journal/*")))
    journal = [file.name for file in folder.glob("journal/*")]
    operator.api("POST", f"drives/{drive}/drain")
    if restart:
        operator.store.kill_everything()
        operator.store.start()
        operator.sql("UPDATE job SET lease_until = now() WHERE state = 'leased'")
        operator.store.wait_for_console()

    [line] = json.loads(operator.store.manage("drive", "drain", str(drive), "--wait", "--json"))

    assert line["drained_at"]
    assert not list(folder.glob("journal/*"))
    operator.api("DELETE", f"drives/{drive}")
    shutil.rmtree(folder, ignore_errors=True)
    for name in journal:
        assert sum((one / "journal" / name).exists() for one in operator.folders.values()) >= 4


@pytest.mark.extended
@pytest.mark.parametrize("descriptors", ["true", "false"])
def test_data_and_its_tolerance_survive_maintenance(descriptors):
    with running_store(SMALL | {"OBJSTORE_NODES_DESCRIPTORS": descriptors}) as store:
        operator = Operator(store)

        reclaim(operator)
        scrub(operator)
        add(operator)
        drain(operator, restart=descriptors == "false")

        assert operator.read_all() == []
        assert store.manage_json("cluster", "verify")["whole"]
        tolerance = operator.api("GET", "buckets/coded/redundancy")["tolerance"]
        assert tolerance == {"drives": 3, "nodes": 1, "zones": 1}
        assert not operator.api("GET", "cluster/what-if?zone=zone-1")["unreadable"]
        assert operator.api("GET", "cluster/what-if?zone=zone-1&node=node-2")["unreadable"] == [
            {"bucket": "coded", "versions": 14, "size_bytes": 14 * 700_000}
        ]
        operator.api("GET", "cluster/what-if?zone=nowhere", 400)
        assert store.manage("durability", "object", "coded", "0").count("parity") == 3
