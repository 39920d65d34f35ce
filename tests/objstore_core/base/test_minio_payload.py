"""The admin API's encrypted payloads, checked against minio-py."""

import asyncio
import io
import os

import pytest
from minio import crypto

from objstore_core.base import minio_payload
from objstore_core.base.errors import InvalidArgument

SECRET = "pässword 1"
FRAGMENT = 16 << 10


class Response(io.BytesIO):
    def release_conn(self):
        pass


@pytest.mark.parametrize("size", [1, FRAGMENT, FRAGMENT + 1])
def test_minio_py_and_we_read_each_other(size):
    data = os.urandom(size)
    theirs = crypto.encrypt(data, SECRET)
    assert asyncio.run(minio_payload.decrypt_async(theirs, SECRET)) == data
    for algorithm in (minio_payload.ARGON2_AES_GCM, minio_payload.ARGON2_CHACHA20):
        ours = minio_payload.encrypt(data, SECRET, algorithm)
        assert crypto.decrypt(Response(ours), SECRET) == data


def test_a_damaged_payload_or_another_secret_is_refused():
    payload = minio_payload.encrypt(bytes(FRAGMENT + 1), SECRET, minio_payload.PBKDF2_AES_GCM)
    assert minio_payload.decrypt(payload, SECRET) == bytes(FRAGMENT + 1)
    for damaged in (payload[:-17], payload[:41], payload[:32] + b"\x09" + payload[33:]):
        with pytest.raises(InvalidArgument):
            minio_payload.decrypt(damaged, SECRET)
    with pytest.raises(InvalidArgument):
        minio_payload.decrypt(payload, "another secret")
