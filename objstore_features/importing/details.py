"""A version's checksum, parts and encryption: reading them at the source, and comparing them."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Any
from uuid import UUID

from botocore.exceptions import ClientError

from objects.store import Store
from objects.values.envelope import Envelope
from objstore_core.base.db.pools import MISC
from objstore_core.base.hashing.checksums import ALGORITHMS
from objstore_core.kms.names import name_of
from objstore_features.replication.formats.manifest import Checksum
from objstore_features.replication.peers.remote_client import BadAnswer, RemoteClient

Json = dict[str, Any]
# Its number, size and checksum.
Part = tuple[int, int, str | None]

_MAX_PARTS = 10_000
_CHECKSUM = re.compile(r"[+/A-Za-z0-9]{6,100}={0,2}(-[0-9]{1,5})?")
_STORED = """
    SELECT checksums ->> 'value', jsonb_typeof(parts) = 'array', encryption
      FROM version WHERE same(id, %s)
"""


def checksum_of(answer: Json) -> Checksum | None:
    """The checksum in an answer about an object or a part."""
    for algorithm in ALGORITHMS:
        if match := _CHECKSUM.fullmatch(answer.get(f"Checksum{algorithm}", "")):
            is_composite = match[1] or answer.get("ChecksumType") == "COMPOSITE"
            return Checksum(algorithm, "COMPOSITE" if is_composite else "FULL_OBJECT", match[0])
    return None


async def read_parts(client: RemoteClient, where: Json, etag: str, size: int) -> list[Part] | None:
    """None unless it was a multipart upload, and the source reveals its parts."""
    if not (count := _part_count(etag)):
        return None
    parts = await _parts(client, where, range(1, count + 1))
    if len(parts) < count:  # at MinIO, the numbers can have gaps
        parts = await _parts(client, where, await _part_numbers(client, where, count))
    return parts if len(parts) == count and sum(one[1] for one in parts) == size else None


async def differences(store: Store, identity: UUID, theirs: Json, *, with_key: bool) -> list[str]:
    """What the version here lacks, given the source's answer to HeadObject or GetObject."""
    row = await store.lanes.fetch_one(MISC, _STORED, (identity,))
    if row is None:  # the comparison of the listings reports that
        return []
    value, has_parts, envelope = row[0], row[1], Envelope.from_json(row[2])
    found = []
    if (checksum := checksum_of(theirs)) and checksum.value != value:
        found.append(f"{checksum.algorithm} checksum")
    if _part_count(theirs.get("ETag", "")) and not has_parts:
        found.append("part boundaries")
    key_id = theirs.get("SSEKMSKeyId") if with_key else None
    if key_id and (envelope is None or envelope.key != name_of(key_id)):
        found.append(f"KMS key {key_id:.200}")
    return found


async def _parts(client: RemoteClient, where: Json, numbers: Iterable[int]) -> list[Part]:
    """Not from GetObjectAttributes, where MinIO gives the sizes after encryption."""
    parts: list[Part] = []
    with _unless_unsupported():
        for number in numbers:
            head = await client.acall(
                "head_object", PartNumber=number, ChecksumMode="ENABLED", **where
            )
            checksum = checksum_of(head)
            value = checksum.value if checksum and "-" not in checksum.value else None
            parts.append((number, max(0, head.get("ContentLength", 0)), value))
    return parts


async def _part_numbers(client: RemoteClient, where: Json, count: int) -> list[int]:
    with _unless_unsupported():
        answer = await client.acall(
            "get_object_attributes", ObjectAttributes=["ObjectParts"], MaxParts=count, **where
        )
        numbers = {
            one.get("PartNumber", 0) for one in answer.get("ObjectParts", {}).get("Parts", ())
        }
        return sorted(number for number in numbers if 0 < number <= _MAX_PARTS)
    return []


def _part_count(etag: str) -> int:
    match = re.search(r'-([0-9]{1,5})"?\Z', etag)
    return int(match[1]) if match and int(match[1]) <= _MAX_PARTS else 0


@contextmanager
def _unless_unsupported() -> Iterator[None]:
    """A server that does not know a request refuses it, or answers with the object's bytes."""
    try:
        yield
    except BadAnswer:
        pass
    except ClientError as error:
        if error.response["ResponseMetadata"]["HTTPStatusCode"] not in (400, 403, 405, 416, 501):
            raise
