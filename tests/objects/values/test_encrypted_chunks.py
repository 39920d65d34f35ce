"""The chunk format: round trips, ranges, tampering, and the golden file."""

import base64
import hmac
import json
import random

import pytest
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from objects.encryption.data_keys import DataKey, check_customer_key
from objects.values.chunks import CHUNK_BYTES, PIECE_BYTES, Decryptor, Encryptor, stored_size
from objects.values.envelope import Envelope
from objstore_core.base.errors import BadFormat, DecryptionFailed, IncompleteBody
from tests.support.repository import REPOSITORY

KEY = bytes(range(32))
SIZES = [0, 1, PIECE_BYTES - 1, PIECE_BYTES, PIECE_BYTES + 1, 3 * PIECE_BYTES, 200_001]


def cut(data, chance):
    while data:
        size = chance.choice([1, 17, PIECE_BYTES, CHUNK_BYTES, 150_000])
        yield data[:size]
        data = data[size:]


def encrypt(content, number=0):
    return Encryptor(KEY, number, len(content)).feed(content)


def decrypt(stored, size, number=0, key=KEY):
    return bytes(Decryptor(key, [(number, size)], 0, size).feed(stored))


@pytest.mark.parametrize("seed", range(10))
def test_any_range_of_any_parts_needs_only_its_own_chunks(seed):
    chance = random.Random(seed)
    parts = {3 * n + 1: chance.randbytes(chance.choice(SIZES)) for n in range(4)} | {99: b"end"}
    stored = b""
    for number, part in parts.items():
        encryptor = Encryptor(KEY, number, len(part))
        stored += b"".join(encryptor.feed(piece) for piece in cut(part, chance))
    content, streams = b"".join(parts.values()), [(n, len(p)) for n, p in parts.items()]
    assert len(stored) == sum(stored_size(size) for _, size in streams)

    edges = [0, len(content), *(chance.randrange(len(content)) for _ in range(6)), streams[0][1]]
    for start, stop in {(a, b) for a in edges for b in edges if a < b}:
        decryptor = Decryptor(KEY, streams, start, stop)
        wanted = stored[decryptor.stored_start : decryptor.stored_stop]
        assert b"".join(decryptor.feed(one) for one in cut(wanted, chance)) == content[start:stop]
        assert len(wanted) < stored_size(stop - start) + 3 * CHUNK_BYTES


def test_a_stream_written_twice_shares_no_key_stream():
    first, second = encrypt(bytes(1000), 7), encrypt(bytes(1000), 7)
    assert first[:16] != second[:16]
    assert first[16:48] != second[16:48]


def test_altered_moved_and_spliced_chunks_are_refused():
    size = 2 * PIECE_BYTES
    stored, other = encrypt(bytes(size)), encrypt(bytes(size))
    first, second = stored[:CHUNK_BYTES], stored[CHUNK_BYTES:]
    flipped = [
        stored[:at] + bytes([stored[at] ^ 1]) + stored[at + 1 :] for at in (0, 99, CHUNK_BYTES)
    ]
    for bad in (*flipped, second + first, first + other[CHUNK_BYTES:]):
        with pytest.raises(DecryptionFailed):
            decrypt(bad, size)
    for wrong in (
        {"size": PIECE_BYTES},
        {"size": size, "number": 1},
        {"size": size, "key": bytes(32)},
    ):
        with pytest.raises(DecryptionFailed):
            decrypt(stored, **wrong)


def test_a_body_longer_than_declared_is_refused():
    with pytest.raises(IncompleteBody):
        Encryptor(KEY, 0, 3).feed(b"four")


def test_the_golden_object_opens_as_the_specification_says():
    golden = json.loads((REPOSITORY / "tests/golden/encrypted-1.json").read_text())
    customer_key, stored = (base64.b64decode(golden[name]) for name in ("customer_key", "stored"))
    content, envelope = golden["content"].encode(), Envelope.from_json(golden["envelope"])

    secret = check_customer_key(envelope, customer_key)
    assert decrypt(stored, len(content), key=secret) == content
    assert DataKey(envelope, secret).etag(golden["md5"]) == golden["etag"]
    message = b"objstore stream 1" + stored[:16] + bytes(4) + len(content).to_bytes(8)
    cipher = AESGCM(hmac.digest(secret, message, "sha256"))
    assert cipher.decrypt(bytes(12), stored[16:], None) == content
    with pytest.raises(BadFormat):
        Envelope.from_json(golden["envelope"] | {"format": 2})
