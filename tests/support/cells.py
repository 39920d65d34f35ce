"""Whole stores that are joined into a namespace, through links that can be cut."""

import hashlib
import secrets
import shutil
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

import requests
from botocore.exceptions import ClientError

from objstore_core.base import namespace
from tests.support.accounts import client_for
from tests.support.local_store import SMALL, free_ports, running_store, wait_for
from tests.support.partitions import relay

REGIONS = {"east": "us-east-1", "west": "eu-west-1", "north": "eu-north-1"}
_NOT_IN_SNAPSHOTS = ("logs", "runner.log", "run", "leases")


class Cell:
    """`link` is what other cells reach it through."""

    def __init__(self, name, store, link):
        self.name, self.store, self.link = name, store, link
        self.region = REGIONS[name]
        # With the two in front of its member of the lease service.
        self.links = [link]

    def connect(self):
        self.console, self.operator = self.store.console()
        self.endpoint = self.store.access.endpoint
        self.s3 = self.client()
        self.hasty = self.client(read_timeout=9)
        self.patient = self.client(retries={"max_attempts": 12, "mode": "standard"})

    def client(self, access_key=None, secret_key=None, **options):
        access = self.store.access
        options.setdefault("retries", {"total_max_attempts": 1})
        keys = (access_key or access.access_key, secret_key or access.secret_key)
        return client_for(access.endpoint, *keys, **options)

    def rest(self, method, path, expect=None, **options):
        response = self.operator.request(method, f"{self.console}/api/v1/{path}", **options)
        assert response.status_code == expect or (not expect and response.ok), response.text
        return response

    def get(self, path):
        return self.rest("GET", path).json()

    def sql(self, query, *parameters):
        return self.store.sql(query, *parameters)

    def bucket(self, *, versioned=False, **options):
        """A new bucket whose home is this cell."""
        name = f"{self.name}-{secrets.token_hex(5)}"
        self.s3.create_bucket(Bucket=name, **options)
        if versioned:
            self.s3.put_bucket_versioning(
                Bucket=name, VersioningConfiguration={"Status": "Enabled"}
            )
        return name

    def has_copy(self, bucket):
        return bool(self.sql("SELECT FROM bucket WHERE name = %s", bucket))

    def wait(self, question, what):
        return wait_for(question, what, within_s=90, tail=self.store.log_tail)

    def placement(self, bucket):
        """Empty while the bucket is between two homes."""
        response = self.operator.get(f"{self.console}/api/v1/buckets/{bucket}/placement")
        return response.json() if response.ok else {}

    def problems(self):
        return "\n".join(self.get("namespace")["problems"])

    def role(self, bucket):
        """Empty for a home, and None without a copy."""
        query = """SELECT coalesce(d.body, '') FROM bucket b LEFT JOIN bucket_document d
                   ON d.bucket_id = b.id AND d.kind = 'cell_role' WHERE b.name = %s"""
        return next((role for (role,) in self.sql(query, bucket)), None)

    def start(self):
        self.store.start()
        self.connect()

    def back_up(self):
        """Returns a time to which it can be restored."""
        self.store.manage("backup", "create")
        return self.sql("SELECT clock_timestamp() FROM pg_sleep(1)")[0][0].isoformat()

    def restore(self, *options, then=lambda said: None):
        """Returns what the command said, which `then` gets before the cell starts."""
        self.store.stop()
        then(said := self.store.manage("backup", "restore", *options))
        self.start()
        return said

    def rebuild(self):
        self.store.stop()
        shutil.rmtree(self.store.home / "postgresql")
        self.store.manage("rebuild")
        self.start()

    @contextmanager
    def snapshot(self, before=lambda: None):
        """What it does within is undone, with its drives, as when its disks are rolled back."""
        home = self.store.home
        names = [one.name for one in home.iterdir() if one.name not in _NOT_IN_SNAPSHOTS]
        self.store.stop()
        before()
        (saved := home / "snapshot").mkdir()
        subprocess.run(["cp", "-a", *names, saved], cwd=home, check=True)
        self.start()
        yield
        self.store.kill_everything()
        for name in names:
            subprocess.run(["rm", "-rf", home / name], check=True)
            (saved / name).rename(home / name)
        saved.rmdir()
        self.start()

    def reaches(self, bucket):
        return bool(self.placement(bucket))


@contextmanager
def joined_cells(settings=SMALL, names=("east", "west"), before_start=None):
    """The first holds the directory. Swift and SFTP are on."""
    with ExitStack() as stack:

        def start(name):
            peer_port, client_port = free_ports(2)
            own = settings | {
                "OBJSTORE_S3_REGION": REGIONS[name],
                "OBJSTORE_NAMESPACE_LEASE_ADDRESS": f"127.0.0.1:{peer_port}",
            }
            store = stack.enter_context(
                running_store(own, with_swift=True, with_sftp=True, before_start=before_start)
            )
            cell = Cell(name, store, stack.enter_context(relay(store.cell_port)))
            for offset, port in ((1, peer_port), (2, client_port)):
                cell.links.append(stack.enter_context(relay(store.cell_port + offset, port)))
            return cell

        def join(cell):
            token = first.store.manage("namespace", "token").strip()
            cell.store.manage("namespace", "join", token, *_named(cell))

        with ThreadPoolExecutor() as threads:
            first, *others = cells = tuple(threads.map(start, names))
            first.store.manage("namespace", "init", *_named(first))
            list(threads.map(join, others))
        for cell in cells:
            cell.connect()
        yield cells


def _named(cell):
    return "--name", cell.name, "--address", cell.link.url.removeprefix("http://")


@contextmanager
def cut(*cells):
    """No other cell reaches these."""
    links = [link for cell in cells for link in cell.links]
    for link in links:
        link.is_cut = True
    try:
        yield
    finally:
        for link in links:
            link.is_cut = False


@contextmanager
def blocked(*pairs):
    """The first cell of each pair cannot connect to the second."""
    refusals = [(link, str(source.store.home)) for source, to in pairs for link in to.links]
    for link, home in refusals:
        link.refused.add(home)
    try:
        yield
    finally:
        for link, home in refusals:
            link.refused.discard(home)


def isolated(cell, others):
    """In both directions, while the others still reach each other."""
    return blocked(*((cell, one) for one in others), *((one, cell) for one in others))


def wait_until_connected(east, west):
    """Every process of each cell must have noticed that the other one is back."""
    for here, there in ((east, west), (west, east)):

        def works(here=here, there=there):
            name = f"probe-{secrets.token_hex(5)}"
            response = here.operator.put(
                f"{here.console}/api/v1/buckets/{name}", json={"region": there.region}
            )
            if not response.ok:
                return False
            try:
                here.s3.delete_bucket(Bucket=name)
            except ClientError:
                return False
            return True

        here.wait(works, f"{here.name} to reach {there.name}")


def move(bucket, source, target):
    source.rest("POST", f"buckets/{bucket}/move", json={"cell": target.name})
    wait_until_moved(bucket, source, target)


def wait_until_moved(bucket, source, target):
    def is_over():
        return not source.has_copy(bucket) and target.placement(bucket).get("mirrors") == []

    wait_for(
        is_over,
        "the move",
        within_s=240,
        tail=lambda: _mirrors(source, target),
    )
    # Until its next poll, each process of the former home may answer one request with 503.
    time.sleep(2 * namespace.POLL_S)


def add_standby(bucket, home, standby):
    home.rest("PUT", f"buckets/{bucket}/standby", json={"cell": standby.name})
    wait_for_standby(bucket, home, standby)


def wait_for_standby(bucket, home, standby):
    """Until the standby has all that the home has."""
    query = """SELECT v.id, v.rank, v.tags FROM version v JOIN bucket b ON b.id = v.bucket_id
               WHERE b.name = %s ORDER BY v.id"""

    def is_equal():
        found = home.placement(bucket)
        is_idle = found and all(not one["pending_items"] for one in found["mirrors"])
        is_placed = is_idle and (found["cell"], found["standby"]) == (home.name, standby.name)
        return is_placed and home.sql(query, bucket) == standby.sql(query, bucket)

    wait_for(
        is_equal,
        "the standby",
        tail=lambda: _mirrors(home, standby),
    )


def _mirrors(*cells):
    query = "SELECT bucket_name, cell, purpose, state, scan, last_error FROM namespace_mirror"
    failed = "SELECT family, last_error FROM job WHERE last_error <> ''"
    return "\n".join(f"{cell.name}: {cell.sql(query)} {cell.sql(failed)}" for cell in cells)


def history(s3, bucket, **get_options):
    """Every version and marker in order, with all that a client can see of it."""
    entries = []
    for page in s3.get_paginator("list_object_versions").paginate(Bucket=bucket):
        entries += [("marker", one) for one in page.get("DeleteMarkers", ())]
        for one in page.get("Versions", ()):
            named = {"Bucket": bucket, "Key": one["Key"], "VersionId": one["VersionId"]}
            got = s3.get_object(**named, **get_options.get(one["Key"], {}))
            got["Body"] = hashlib.sha256(got["Body"].read()).hexdigest()
            del got["ResponseMetadata"]
            entries.append((one, got, s3.get_object_tagging(**named)["TagSet"]))
    return entries


def error_code(call, **arguments):
    try:
        call(**arguments)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return None


def headers_of(response):
    return response["ResponseMetadata"]["HTTPHeaders"]


def protected(home, standby, **options):
    """A new bucket with a standby."""
    bucket = home.bucket(versioned=True, **options)
    add_standby(bucket, home, standby)
    return bucket


def put(cell, bucket, key, body=b"data", **options):
    """The new version's id."""
    return cell.patient.put_object(Bucket=bucket, Key=key, Body=body, **options).get("VersionId")


def read(s3, bucket, key, **options):
    """The bytes, or the error's code."""
    try:
        return s3.get_object(Bucket=bucket, Key=key, **options)["Body"].read()
    except ClientError as error:
        return error.response["Error"]["Code"]


def keys_of(cell, bucket):
    listed = cell.patient.list_object_versions(Bucket=bucket)
    return [one["Key"] for one in listed.get("Versions", ())]


def fail_over(source, at, *buckets, **options):
    """Only these buckets, so that other tests' stay where they are."""
    body = {"buckets": buckets, **options}
    return at.rest("POST", f"namespace/cells/{source.name}/failover", json=body).json()


def swift(cell):
    """A session that is logged in, and the account's URL."""
    access, session = cell.store.access, requests.Session()
    keys = {"X-Auth-User": access.access_key, "X-Auth-Key": access.secret_key}
    login = requests.get(f"{cell.store.swift_url}/auth/v1.0", headers=keys)
    session.headers["X-Auth-Token"] = login.headers["X-Auth-Token"]
    return session, login.headers["X-Storage-Url"]
