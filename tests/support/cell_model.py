"""What clients of a namespace were told, and what must follow from it once the faults are over."""

import secrets
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass

import requests
from botocore.exceptions import BotoCoreError, ClientError

from tests.support.cells import error_code

FAILURES = (BotoCoreError, ClientError, requests.RequestException)
# A request whose answer was lost may have been carried out.
NO, MAYBE, YES = 0, 1, 2


@dataclass
class Version:
    bucket: str
    key: str
    body: bytes
    expires: bool
    written: int = MAYBE
    deleted: int = NO
    held: int = NO
    id: str = ""

    @property
    def must_exist(self):
        return self.held == YES or (self.written == YES and self.deleted == NO)

    @property
    def must_be_gone(self):
        return self.deleted == YES and self.held == NO


@dataclass
class Key:
    id: str
    secret: str
    revoked: int = NO


class Model:
    """One thread calls `step`. `locked` are the buckets with Object Lock."""

    def __init__(self, cells, buckets, locked, random):
        self.cells, self.buckets, self.locked, self.random = cells, buckets, locked, random
        self.versions, self.keys, self.acknowledged = [], [], Counter()
        # The versions and their states at the time to which a cell is about to go back.
        self._earlier = {}

    def step(self):
        cell = self.random.choice(self.cells)
        act = self.random.choices(
            (self.put, self.delete, self.hold, self.make_key, self.revoke), (8, 4, 2, 1, 1)
        )[0]
        with suppress(*FAILURES):
            if act(cell):
                self.acknowledged[act.__name__] += 1

    def put(self, cell):
        bucket, key = self.random.choice(self.buckets), f"k{self.random.randrange(6)}"
        version = Version(bucket, key, secrets.token_bytes(24), self.random.random() < 0.3)
        self.versions.append(version)
        tags = {"Tagging": "temporary=yes"} if version.expires else {}
        answer = cell.hasty.put_object(Bucket=bucket, Key=key, Body=version.body, **tags)
        version.id, version.written = answer["VersionId"], YES
        return True

    def delete(self, cell):
        if not (version := self._recent(lambda one: one.deleted != YES)):
            return False
        version.deleted = MAYBE
        cell.hasty.delete_object(**_named(version))
        version.deleted = YES
        return True

    def hold(self, cell):
        """Also of deleted versions, which a cell that has not heard of the delete still has."""
        if not (version := self._recent(lambda one: one.bucket in self.locked and not one.held)):
            return False
        version.held = MAYBE
        try:
            cell.hasty.put_object_legal_hold(**_named(version), LegalHold={"Status": "ON"})
        except ClientError as error:
            version.held = NO if error.response["Error"]["Code"] == "NoSuchVersion" else MAYBE
            raise
        version.held = YES
        return True

    def make_key(self, cell):
        if sum(key.revoked != YES for key in self.keys) > 3:
            return False
        made = self._rest(cell, "POST", "access-keys", {}).json()
        self.keys.append(Key(made["access_key"], made["secret_key"]))
        return True

    def revoke(self, cell):
        if not (candidates := [key for key in self.keys if key.revoked != YES]):
            return False
        key = self.random.choice(candidates)
        key.revoked = MAYBE
        method, body = self.random.choice((("DELETE", None), ("PATCH", {"enabled": False})))
        self._rest(cell, method, f"access-keys/{key.id}", body)
        key.revoked = YES
        return True

    def remember_now(self):
        self._earlier = {id(one): (one.written, one.deleted) for one in self.versions}

    def went_back(self, bucket):
        """The operator was told that the bucket is as it was at `remember_now`."""
        for version in (one for one in self.versions if one.bucket == bucket):
            written, deleted = self._earlier.get(id(version), (NO, NO))
            version.written = version.written if written == YES else MAYBE
            version.deleted = version.deleted if deleted == version.deleted else MAYBE

    def check(self):
        for bucket in self.buckets:
            self._check_bucket(bucket, self.random.choice(self.cells).patient)
        for key in (one for one in self.keys if one.revoked != MAYBE):
            for cell in self.cells:
                code = error_code(cell.client(key.id, key.secret).list_buckets)
                assert code == ("InvalidAccessKeyId" if key.revoked else None), (key, cell.name)

    def _check_bucket(self, bucket, s3):
        listed = s3.get_paginator("list_object_versions").paginate(Bucket=bucket)
        present = {one["VersionId"]: one for one in listed.search("Versions") if one}
        own = [one for one in self.versions if one.bucket == bucket]
        for version in (one for one in own if one.id):
            assert version.id in present or not version.must_exist, f"lost: {version}"
            assert version.id not in present or not version.must_be_gone, f"revived: {version}"
        by_body = {one.body: one for one in own}
        for id_, row in present.items():
            got = s3.get_object(Bucket=bucket, Key=row["Key"], VersionId=id_)
            version = by_body[got["Body"].read()]
            assert version.id in ("", id_)
            is_held = got.get("ObjectLockLegalHoldStatus") == "ON"
            assert is_held or version.held != YES, f"released: {version}"

    def _recent(self, is_wanted):
        candidates = [one for one in self.versions if one.id and is_wanted(one)][-30:]
        return self.random.choice(candidates) if candidates else None

    def _rest(self, cell, method, path, body):
        url = f"{cell.console}/api/v1/{path}"
        response = requests.request(
            method, url, json=body, headers=cell.operator.headers, timeout=9
        )
        response.raise_for_status()
        return response


def _named(version):
    return {"Bucket": version.bucket, "Key": version.key, "VersionId": version.id}
