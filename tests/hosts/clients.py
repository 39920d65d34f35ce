"""The load: clients that record what they see, and never repeat a request."""

import hashlib
import itertools
import json
import random
import threading
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import asdict
from http.client import HTTPConnection, HTTPException
from urllib.parse import urlsplit

from botocore.exceptions import ClientError

from tests.support.accounts import client_for
from tests.support.conditional_register import ABSENT, Operation, violation

BUCKET = "campaign"
TIMEOUT_S, PROBE_EVERY_S = 5, 0.2
NOT_SENT, NO_ANSWER = -1, 0
KEYS = 2
# Every 25th probe is large enough to be erasure coded as it arrives.
PROBE_SIZES = (600_000, *[100, 5000, 40_000] * 8)
_S3_METHODS = {"GET": "get_object", "PUT": "put_object", "DELETE": "delete_object"}


def etag(body):
    return f'"{hashlib.md5(body).hexdigest()}"'


class Endpoint:
    def __init__(self, url, access):
        self.place = urlsplit(url).netloc
        keys = (access.access_key, access.secret_key)
        self.s3 = client_for(url, *keys, signature_version="s3v4")

    def send(self, method, key, body=None, headers=None):
        """The status, which may be `NOT_SENT` or `NO_ANSWER`, and the body."""
        url = self.s3.generate_presigned_url(_S3_METHODS[method], {"Bucket": BUCKET, "Key": key})
        with closing(HTTPConnection(self.place, timeout=TIMEOUT_S)) as connection:
            try:
                connection.connect()
            except OSError:
                return NOT_SENT, b""
            try:
                connection.request(method, url.partition(self.place)[2], body, headers or {})
                response = connection.getresponse()
                return response.status, response.read()
            except OSError, HTTPException:
                return NO_ANSWER, b""


class Load:
    """Threads that repeat a step until `stop`, which raises what any of them raised."""

    def __init__(self, steps, pause_s):
        self._stopping, self._pool = threading.Event(), ThreadPoolExecutor(len(steps))
        self._threads = [self._pool.submit(self._repeat, step, pause_s) for step in steps]

    def _repeat(self, step, pause_s):
        while not self._stopping.wait(pause_s):
            step()

    def assert_running(self):
        for thread in self._threads:
            assert not thread.done(), thread.result()

    def stop(self):
        self._stopping.set()
        for thread in self._threads:
            thread.result()


class Probe:
    """Writes new keys through the balancer at a fixed rate, however long earlier writes take."""

    def __init__(self, endpoint):
        self._endpoint, self._puts = endpoint, []
        self._pool = ThreadPoolExecutor(int(TIMEOUT_S / PROBE_EVERY_S) + 8)
        self.acknowledged = []  # of (number, time)
        self._load = Load([self._begin_put], PROBE_EVERY_S)

    @property
    def sent(self):
        return len(self._puts)

    def _begin_put(self):
        self._puts.append(self._pool.submit(self._put, self.sent))

    def _put(self, number):
        if self._endpoint.send("PUT", f"probe/{number}", self._body(number))[0] == 200:
            self.acknowledged.append((number, time.monotonic()))

    def _body(self, number):
        return random.Random(number).randbytes(PROBE_SIZES[number % len(PROBE_SIZES)])

    def longest_gap_s(self, since):
        times = [since, *sorted(at for _, at in list(self.acknowledged) if at > since)]
        return max(later - earlier for earlier, later in itertools.pairwise(times))

    def stop(self):
        self._load.stop()
        for put in self._puts:
            put.result()

    def lost(self, s3):
        """A sentence for each acknowledged write that cannot be read back."""

        def check(number):
            try:
                body = s3.get_object(Bucket=BUCKET, Key=f"probe/{number}")["Body"].read()
            except ClientError as error:
                return f"probe/{number} is lost: {error}"
            return None if body == self._body(number) else f"probe/{number} has the wrong bytes"

        with ThreadPoolExecutor(4) as pool:
            return list(filter(None, pool.map(check, [one for one, _ in self.acknowledged])))


class Histories:
    """Clients of each host's own gateway that compete for a few keys.

    One client of each host only reads: on a host that is cut off, the others soon wait for a
    write, and would miss a stale read.
    """

    def __init__(self, endpoints, *, writers, pause_s, seed):
        self.by_key, self._generation = defaultdict(list), 0
        self._numbers, self._latest = itertools.count(), {}
        self._random = random.Random(seed)
        steps = [
            lambda endpoint=endpoint, step=step: step(endpoint, self._choose_key())
            for endpoint in endpoints
            for step in (self._read, *[self._write] * writers)
        ]
        self._load = Load(steps, pause_s)

    def use_new_keys(self):
        """Bounds the number of unknown outcomes per key, which decides the cost of the check."""
        self._generation += 1

    def _choose_key(self):
        return f"history/{self._generation}-{self._random.randrange(KEYS)}"

    def _read(self, endpoint, key):
        start = time.monotonic()
        status, body = endpoint.send("GET", key)
        if status == 200 or (status == 404 and b"NoSuchKey" in body):
            self._latest[key] = value = etag(body) if status == 200 else ABSENT
            self._record(endpoint, key, kind="read", value=value, start=start)
            return True
        assert not 200 <= status < 500, f"GET {key}: {status} {body}"
        return False

    def _write(self, endpoint, key):
        action = self._random.choice(("put", "put", "delete", "swap", "swap", "create"))
        method, body, value, expects, headers = "DELETE", None, ABSENT, None, {}
        if action != "delete":
            method, body = "PUT", b"%d " % next(self._numbers) * self._random.choice((1, 2000))
            value = etag(body)
        if action in ("swap", "create"):
            expects = self._latest.get(key, ABSENT) if action == "swap" else ABSENT
            headers = {"If-None-Match": "*"} if expects == ABSENT else {"If-Match": expects}
        start = time.monotonic()
        status, answer = endpoint.send(method, key, body, headers)
        if status in (NOT_SENT, 409):
            return
        if status in (200, 204):
            outcome, self._latest[key] = "ok", value
        elif expects and (status == 412 or (status == 404 and b"NoSuchKey" in answer)):
            outcome = "rejected"
        else:
            assert status == NO_ANSWER or status >= 500, f"{method} {key}: {status} {answer}"
            outcome = "unknown"
        self._record(
            endpoint, key, kind="write", value=value, expects=expects, outcome=outcome, start=start
        )

    def _record(self, endpoint, key, **fields):
        self.by_key[key].append((endpoint.place, Operation(end=time.monotonic(), **fields)))

    def stop(self):
        self._load.stop()

    def violations(self, endpoint):
        """Reads every key once more, so that a write that was lost later shows too."""
        found = []
        for key, history in self.by_key.items():
            if not self._read(endpoint, key):
                found.append(f"{key} cannot be read")
            if operation := violation([one for _, one in history]):
                found.append(f"{key} is not linearizable: no order explains {operation}")
        return found

    def save(self, file):
        with file.open("w") as lines:
            for key, history in self.by_key.items():
                for place, operation in history:
                    print(json.dumps({"key": key, "host": place, **asdict(operation)}), file=lines)
