"""Clients that write, delete, lock and revoke, and the model of what the store owes them."""

import itertools
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta

from botocore.exceptions import BotoCoreError, ClientError

from tests.support.accounts import client_for
from tests.support.local_store import wait_for

BUCKET = "campaign"
SIZES = (1, 3_000, 70_000, 700_000)
BACKGROUND = "background"


@dataclass(frozen=True)
class Version:
    key: str
    body: bytes = field(repr=False)
    is_locked: bool = False


class Model:
    """`versions` are the acknowledged ones that were not deleted, by version id."""

    def __init__(self, cluster, chance):
        self.cluster, self.chance = cluster, chance
        self.versions = {}
        self.deleted = {}
        self.keys, self.revoked = [], []
        self._written = 0
        self._s3(cluster.hosts[0]).create_bucket(Bucket=BUCKET, ObjectLockEnabledForBucket=True)

    def work(self, host, steps=8):
        """Every kind of change at least once, in an order that depends on the seed."""
        self.put(host)
        self.put(host, size=SIZES[-1])
        kinds = [self.put, self.delete, self.lock, self.create_key, self.revoke]
        chosen = kinds + self.chance.choices(kinds[:3], k=max(0, steps - len(kinds)))
        for step in self.chance.sample(chosen, len(chosen)):
            step(host)

    @contextmanager
    def writing(self):
        """A client goes from host to host meanwhile. What is acknowledged to it is owed too."""
        stop, keys = threading.Event(), self.cluster.access
        once = {"retries": {"total_max_attempts": 1}, "read_timeout": 10}
        clients = [
            client_for(host.endpoint, keys.access_key, keys.secret_key, **once)
            for host in self.cluster.hosts
        ]

        def write():
            acknowledged = {}
            for number, client in enumerate(itertools.cycle(clients)):
                if stop.wait(0.3):
                    break
                body = b"%d " % number * (1, 500, 20_000)[number % 3]
                with suppress(BotoCoreError, ClientError):
                    answer = client.put_object(Bucket=BUCKET, Key=BACKGROUND, Body=body)
                    acknowledged[answer["VersionId"]] = Version(BACKGROUND, body)
            return acknowledged

        with ThreadPoolExecutor(1) as pool:
            written = pool.submit(write)
            try:
                yield
            finally:
                stop.set()
        self.versions |= written.result()

    def put(self, host, size=None):
        self._written += 1
        key = f"key-{self.chance.randrange(6)}"
        body = b"%d " % self._written + self.chance.randbytes(size or self.chance.choice(SIZES))
        answer = self._retried(host, "put_object", Key=key, Body=body)
        self.versions[answer["VersionId"]] = Version(key, body)

    def delete(self, host):
        if version_id := self._unlocked():
            key = self.versions[version_id].key
            self._retried(host, "delete_object", Key=key, VersionId=version_id)
            self.deleted[version_id] = self.versions.pop(version_id)

    def lock(self, host):
        if (version_id := self._unlocked()) is None:
            return
        named = {"Key": self.versions[version_id].key, "VersionId": version_id}
        if self.chance.random() < 0.5:
            self._retried(host, "put_object_legal_hold", LegalHold={"Status": "ON"}, **named)
        else:
            until = datetime.now(UTC) + timedelta(days=1)
            retention = {"Mode": "COMPLIANCE", "RetainUntilDate": until}
            self._retried(host, "put_object_retention", Retention=retention, **named)
        self.versions[version_id] = replace(self.versions[version_id], is_locked=True)

    def create_key(self, host):
        self.keys.append(host.manage_json("key", "create", "--tenant", "default"))

    def revoke(self, host):
        if self.keys:
            key = self.keys.pop(self.chance.randrange(len(self.keys)))
            host.manage("key", self.chance.choice(["delete", "disable"]), key["access_key"])
            self.revoked.append(key)

    def go_back(self, earlier):
        """To the `versions` of an earlier time. Returns how many that loses."""
        locked = {name: one for name, one in self.versions.items() if one.is_locked}
        lost = {name: one for name, one in self.versions.items() if name not in earlier | locked}
        self.versions = earlier | locked
        self.deleted = {n: one for n, one in (self.deleted | lost).items() if n not in earlier}
        return len(lost)

    def check(self, host):
        for version_id, version in self.versions.items():
            named = {"Key": version.key, "VersionId": version_id}
            found = self._retried(host, "get_object", **named)["Body"].read()
            assert found == version.body, f"{named} has other bytes"
            if version.is_locked:
                refusal = _code(lambda: self._retried(host, "delete_object", **named))  # noqa: B023
                assert refusal == "AccessDenied", f"the locked {named} was deleted"
        # A PUT that was repeated may have left a version that was never acknowledged.
        revived = self.deleted.keys() & set(self._listed(host))
        assert not revived, f"deleted versions are back: {revived}"
        for key in self.keys + self.revoked:
            client = client_for(host.endpoint, key["access_key"], key["secret_key"])
            works = _code(client.list_buckets) is None
            assert works == (key in self.keys), f"the key {key['access_key']} works: {works}"

    def _listed(self, host):
        after = {}
        while True:
            page = self._retried(host, "list_object_versions", **after)
            yield from (one["VersionId"] for one in page.get("Versions", []))
            if not page["IsTruncated"]:
                return
            after = {name: page[f"Next{name}"] for name in ("KeyMarker", "VersionIdMarker")}

    def _unlocked(self):
        """Not of the background, whose number of versions does not follow from the seed."""
        names = [
            name
            for name, one in self.versions.items()
            if not one.is_locked and one.key != BACKGROUND
        ]
        return self.chance.choice(names) if names else None

    def _s3(self, host):
        return self.cluster.client(host)

    def _retried(self, host, operation, **arguments):
        """Waits out a failover. Any other error is raised."""

        def attempt():
            try:
                return getattr(self._s3(host), operation)(Bucket=BUCKET, **arguments)
            except BotoCoreError:
                return None
            except ClientError as error:
                if error.response["ResponseMetadata"]["HTTPStatusCode"] != 503:
                    raise
                return None

        return wait_for(
            attempt, f"{operation} on {host.root.name}", within_s=180, tail=host.log_tail
        )


def _code(call):
    try:
        call()
    except ClientError as error:
        return error.response["Error"]["Code"]
    return None
