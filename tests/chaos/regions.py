"""Two regions under two-way load while they fail, and the failover runbook."""

import random
import shutil
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from botocore.exceptions import BotoCoreError, ClientError

from tests.support import faults
from tests.support.accounts import client_for, patient_client
from tests.support.local_store import SMALL
from tests.support.regions import contents, converge, create_versioned, history, two_regions

BUCKET = "shared"
SETTINGS = {**SMALL, "OBJSTORE_JOBS_WORKERS": "2"}


def runs():
    return [("regions-kills", kills), ("regions-failover", failover)]


def write_until(stop, region, seed):
    """Versions that must exist, with the time of their acknowledgement, and those that must not."""
    access, chance = region.store.access, random.Random(seed)
    s3 = client_for(access.endpoint, access.access_key, access.secret_key)
    kept, deleted = {}, set()
    while not stop.wait(0.1):
        key, roll = f"key-{chance.randrange(20)}", chance.random()
        with suppress(BotoCoreError, ClientError):
            if roll < 0.7 or not kept:
                body = chance.randbytes(chance.choice([0, 100, 4096, 4096, 600_000]))
                kept[key, s3.put_object(Bucket=BUCKET, Key=key, Body=body)["VersionId"]] = (
                    time.monotonic()
                )
            elif roll < 0.8:
                s3.delete_object(Bucket=BUCKET, Key=key)
            elif roll < 0.9:
                s3.put_object_tagging(
                    Bucket=BUCKET, Key=key, Tagging={"TagSet": [{"Key": "n", "Value": str(roll)}]}
                )
            else:
                key, version = chance.choice(list(kept))
                del kept[key, version]
                s3.delete_object(Bucket=BUCKET, Key=key, VersionId=version)
                deleted.add((key, version))
    return kept, deleted


def link_both_ways(east, west):
    create_versioned(BUCKET, east.s3, west.s3)
    east.replicate_everything(BUCKET)
    west.replicate_everything(BUCKET)


def present(region):
    return {(row["Key"], row["VersionId"]) for row in history(region.s3, BUCKET)}


def kills(_home):
    stop = threading.Event()
    with two_regions(SETTINGS) as sides, ThreadPoolExecutor() as pool:
        link_both_ways(*sides)
        writers = [pool.submit(write_until, stop, side, seed) for seed, side in enumerate(sides)]
        try:
            for side in sides:
                for role in ("worker", "redis", "gateway"):
                    time.sleep(6)
                    assert faults.kill(faults.pids(side.store.home, role))
                side.link.is_cut = True
                time.sleep(10)
                side.link.is_cut = False
                time.sleep(12)
                side.store.kill_everything()
                side.store.start()
        finally:
            stop.set()
        ledgers, began = [writer.result() for writer in writers], time.monotonic()
        converge(*sides, BUCKET)
        took = time.monotonic() - began
        converge(*sides, BUCKET, contents)
        there = present(sides[0])
        for side, (kept, deleted) in zip(sides, ledgers, strict=True):
            assert kept.keys() <= there, "acknowledged versions were lost"
            assert not deleted & there, "deleted versions came back"
            side.store.manage("replication", "verify", "--all")
    return f"{len(there)} versions, identical on both sides {took:.0f} s after the last restart"


def failover(_home):
    """The steps of docs/how-to/failover.md, for a region that is lost with all its drives."""
    stop = threading.Event()
    with two_regions(SETTINGS) as (east, west), ThreadPoolExecutor() as pool:
        link_both_ways(east, west)
        writer = pool.submit(write_until, stop, east, 0)
        time.sleep(30)
        stop.set()
        lost_at = time.monotonic()
        east.store.kill_everything()
        west.store.manage("cluster", "status")
        west.s3.put_object(Bucket=BUCKET, Key="after", Body=b"failover")
        rto, there = time.monotonic() - lost_at, present(west)
        rpo = max(
            (lost_at - at for one, at in writer.result()[0].items() if one not in there), default=0
        )

        began = time.monotonic()
        shutil.rmtree(east.store.home)
        east.store.start()
        east.s3, access = patient_client(east.store), east.store.access
        create_versioned(BUCKET, east.s3)
        east.add_remote("peer", west.store.access)
        east.replicate_everything(BUCKET)
        west.store.manage(
            "remote",
            "set",
            "peer",
            f"--access-key={access.access_key}",
            f"--secret-key={access.secret_key}",
        )
        west.store.manage("replication", "verify", "--repair", "--all")
        converge(east, west, BUCKET)
        west.store.manage("replication", "verify", "--all")
        failback = time.monotonic() - began
        assert contents(east.s3, BUCKET) == contents(west.s3, BUCKET)
    return f"RPO {rpo:.1f} s, RTO {rto:.1f} s, failback of {len(there)} versions {failback:.0f} s"
