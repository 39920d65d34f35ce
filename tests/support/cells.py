"""Whole stores that are joined into a namespace, through links that can be cut."""

import hashlib
import secrets
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

import psycopg
from botocore.exceptions import ClientError

from tests.support.accounts import client_for
from tests.support.local_store import SMALL, running_store, wait_for
from tests.support.regions import relay

REGIONS = {"east": "us-east-1", "west": "eu-west-1"}


class Cell:
    """`link` is what other cells reach it through."""

    def __init__(self, name, store, link):
        self.name, self.store, self.link = name, store, link
        self.region = REGIONS[name]

    def connect(self):
        self.console, self.operator = self.store.console()
        self.endpoint = self.store.access.endpoint
        self.s3 = self.client()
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
        with psycopg.connect(self.store.database_url, autocommit=True) as connection:
            cursor = connection.execute(query, parameters)
            return cursor.fetchall() if cursor.description is not None else None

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

    def reaches(self, bucket):
        return bool(self.placement(bucket))


@contextmanager
def joined_cells(settings=SMALL):
    """The cells east, which holds the directory, and west. The Swift API is on."""
    with ExitStack() as stack:

        def start(name):
            own = settings | {"OBJSTORE_S3_REGION": REGIONS[name]}
            store = stack.enter_context(running_store(own, with_swift=True))
            link = stack.enter_context(relay(f"http://127.0.0.1:{store.cell_port}"))
            return Cell(name, store, link)

        with ThreadPoolExecutor() as threads:
            east, west = threads.map(start, REGIONS)
        stack.callback(_stop_together, east, west)
        east.store.manage("namespace", "init", *_named(east))
        token = east.store.manage("namespace", "token").strip()
        west.store.manage("namespace", "join", token, *_named(west))
        for cell in (east, west):
            cell.connect()
        yield east, west


def _stop_together(*cells):
    with ThreadPoolExecutor() as threads:
        list(threads.map(lambda cell: cell.store.stop(), cells))


def _named(cell):
    return "--name", cell.name, "--address", cell.link.url.removeprefix("http://")


@contextmanager
def cut(*cells):
    """No other cell reaches these."""
    for cell in cells:
        cell.link.is_cut = True
    try:
        yield
    finally:
        for cell in cells:
            cell.link.is_cut = False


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
