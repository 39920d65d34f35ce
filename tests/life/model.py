"""What clients did to the store, and the check that it shows exactly that."""

import json
import random
import threading
import time
from collections import defaultdict
from datetime import UTC, datetime, timedelta
from itertools import count
from typing import NamedTuple

import requests
from botocore.exceptions import BotoCoreError, ClientError, EndpointConnectionError

from tests.damage.model import BROKEN_OFF, DENY, code
from tests.support.accounts import client_for
from tests.support.minio import ROOT

BUCKETS = ("plain", "versioned", "locked")
VICTIM = ("plain", "victim")
ORIGIN = "https://app.example"
_SIZES = (*[1500] * 12, 20_000, 20_000, 200_000)
_ENCRYPTIONS = ({}, {}, {"ServerSideEncryption": "AES256"}, {"ServerSideEncryption": "aws:kms"})
_SECRET = "the-secret-of-a-user"


class Version(NamedTuple):
    number: int
    size: int
    encryption: str | None

    @property
    def body(self):
        return random.Random(self.number).randbytes(self.size)


def client(url, user=ROOT[0]):
    return client_for(url, user, ROOT[1] if user == ROOT[0] else _SECRET, read_timeout=120)


class Model:
    """A key's state is its versions, newest first, with None for a delete marker.

    A key has several possible states while the outcome of a request is unknown.
    """

    def __init__(self, seed):
        self.s3, self.states, self.acknowledged = None, defaultdict(lambda: {()}), 0
        self._chance, self._numbers, self._lock = random.Random(seed), count(), threading.RLock()
        self._history, self._locked, self._revoked = [], [], []

    def write_to_minio(self, minio):
        s3 = self.s3 = minio.s3
        for bucket in BUCKETS:
            s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=bucket == "locked")
        s3.put_bucket_versioning(Bucket="versioned", VersioningConfiguration={"Status": "Enabled"})
        deny = {name: value for name, value in DENY.items() if name != "Principal"}
        allow = {"Effect": "Allow", "Action": "s3:*", "Resource": "arn:aws:s3:::*"}
        policy = {"Version": "2012-10-17", "Statement": [allow, deny]}
        minio.admin("add-canned-policy", policy, name="most")
        for user in ("app", "left-minio", "left-later"):
            account = {"secretKey": _SECRET, "status": "enabled"}
            minio.admin("add-user", account, encrypted=True, accessKey=user)
            attach = {"policyName": "most", "userOrGroup": user, "isGroup": "false"}
            minio.admin("set-user-or-group-policy", **attach)
        minio.admin("set-config-kv", f"api cors_allow_origin={ORIGIN}".encode(), encrypted=True)
        for _ in range(60):
            self.write()
        for number in range(6):
            assert self.put("plain", f"prunable/old-{number}", 4 << 20) == "ok"
        assert self.put(*VICTIM, 600_000) == "ok"
        self._revoke_and_lock(minio, "left-minio")

    def write_after_switch(self, endpoint):
        """MinIO's files know nothing of this, so reading them again would undo it."""
        self.s3 = client(endpoint.url)
        deny = DENY | {"Resource": "arn:aws:s3:::versioned/denied"}
        self.s3.put_bucket_policy(Bucket="versioned", Policy=json.dumps({"Statement": [deny]}))
        self._revoke_and_lock(endpoint, "left-later")

    def _revoke_and_lock(self, endpoint, user):
        assert code(client(endpoint.url, user).head_bucket, Bucket="plain") == "ok"
        endpoint.admin("set-user-status", accessKey=user, status="disabled")
        self._revoked.append(user)
        until = datetime.now(UTC) + timedelta(days=2)
        assert self.put("locked", user, 900) == "ok"
        where = {"Bucket": "locked", "Key": user}
        where["VersionId"] = self.s3.head_object(**where)["VersionId"]
        retention = {"Mode": "COMPLIANCE", "RetainUntilDate": until}
        self.s3.put_object_retention(**where, Retention=retention)
        self._locked.append(where)

    def write(self):
        """One request of the writer."""
        chance = self._chance
        name = chance.choice(("plain", "plain", "versioned")), f"key/{chance.randrange(40)}"
        with self._lock:
            states = self.states[name]
            if len(states) > 2 or max(map(len, states)) > 3:
                return
            if all(one and one[0] for one in states) and chance.random() < 0.2:
                self.delete(*name)
            else:
                self.put(*name, chance.choice(_SIZES), **chance.choice(_ENCRYPTIONS))

    def put(self, bucket, key, size, **options):
        version = Version(next(self._numbers), size, options.get("ServerSideEncryption"))
        return self._change(self.s3.put_object, bucket, key, version, Body=version.body, **options)

    def delete(self, bucket, key):
        return self._change(self.s3.delete_object, bucket, key, None)

    def _change(self, call, bucket, key, version, **options):
        with self._lock:
            try:
                call(Bucket=bucket, Key=key, **options)
                outcome = "ok"
            except EndpointConnectionError:
                return "not sent"
            except BotoCoreError:
                outcome = BROKEN_OFF
            except ClientError as error:
                if (outcome := error.response["Error"]["Code"]) == "StorageFull":
                    return outcome
                if error.response["ResponseMetadata"]["HTTPStatusCode"] != 503:
                    raise
            before = self.states[bucket, key]
            after = {(version, *state) for state in before}
            if bucket == "plain":
                after = {(version,) if version else ()}
            self.states[bucket, key] = after if outcome == "ok" else before | after
            self._history.append((time.monotonic(), (bucket, key), before))
            self.acknowledged += outcome == "ok"
            return outcome

    def states_since(self, moment):
        """Every state that a key has had since then."""
        with self._lock:
            states = self.states.copy()
            for at, name, before in self._history:
                if at >= moment:
                    states[name] = states[name] | before
            return states

    def check(self, url, states=None):
        """Compares everything, and settles the unknown outcomes. A copy has its own `states`."""
        s3, listed = client(url), defaultdict(list)
        with self._lock:
            states = states or self.states
            for bucket in BUCKETS:
                pages = s3.get_paginator("list_object_versions").paginate(Bucket=bucket)
                for one in filter(None, pages.search("[Versions, DeleteMarkers][]")):
                    listed[bucket, one["Key"]].append(one)
            for name in sorted(listed.keys() | states.keys()):
                entries = sorted(listed[name], key=lambda e: (e["IsLatest"], e["LastModified"]))
                found = [_read(s3, *name, one) for one in reversed(entries)]
                matching = {
                    state
                    for state in states[name]
                    if found == [one and (one.body, one.encryption) for one in state]
                }
                assert matching, f"{name} has {entries}, instead of one of {states[name]}"
                states[name] = matching
        self._check_access(url, s3)

    def _check_access(self, url, s3):
        app = client(url, "app")
        for user in self._revoked:
            assert code(client(url, user).head_bucket, Bucket="plain") == "403", f"{user} is back"
        for bucket in ("plain", "versioned"):
            assert code(app.put_object, Bucket=bucket, Key="denied") == "AccessDenied"
        for where in self._locked:
            assert code(app.head_object, **where) == "ok"
            assert code(s3.delete_object, **where) == "AccessDenied"
        for origin in (ORIGIN, "https://other.example"):
            headers = {"Origin": origin, "Access-Control-Request-Method": "GET"}
            answer = requests.options(f"{url}/plain/key", headers=headers, timeout=60)
            is_allowed = "Access-Control-Allow-Origin" in answer.headers
            assert is_allowed == (origin == ORIGIN), f"{url} has lost MinIO's CORS origins"


def _read(s3, bucket, key, entry):
    if "ETag" not in entry:
        return None
    try:
        answer = s3.get_object(Bucket=bucket, Key=key, VersionId=entry["VersionId"])
        return answer["Body"].read(), answer.get("ServerSideEncryption")
    except (BotoCoreError, ClientError) as error:
        raise AssertionError(f"{bucket}/{key} cannot be read: {error}") from None
