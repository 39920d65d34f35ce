"""MinIO's binary records of a bucket and of the pools: two format numbers, then MessagePack."""

import re
from dataclasses import dataclass, field

import msgspec

from objstore_features.minio_volume.errors import Reason, Unreadable, decoding


@dataclass(frozen=True, slots=True)
class BucketSettings:
    """`documents` has those that are set, as stored, under names such as `LifecycleConfigXML`."""

    created_ns: int | None
    documents: dict[str, bytes] = field(repr=False)


class _Pool(msgspec.Struct):
    arguments: str = msgspec.field(name="cl")


class _Pools(msgspec.Struct):
    pools: list[_Pool] = msgspec.field(name="pls")


def bucket_settings(content: bytes) -> BucketSettings:
    """Parses `.metadata.bin`."""
    with decoding("The bucket's record"):
        fields = msgspec.msgpack.decode(_body(content), type=dict[str, object])
    if fields.get("LockEnabled") and not fields.get("ObjectLockConfigXML"):
        raise Unreadable(Reason.OLD_FORMAT, "The bucket's object lock has an older format.")
    created_ns = 0
    if isinstance(created := fields.get("Created"), msgspec.msgpack.Ext):
        seconds = int.from_bytes(bytes(created.data)[:8], signed=True)
        created_ns = seconds * 10**9 + int.from_bytes(bytes(created.data)[8:])
    documents = {name: one for name, one in fields.items() if isinstance(one, bytes) and one}
    return BucketSettings(created_ns if created_ns > 0 else None, documents)


def pools(content: bytes) -> list[str]:
    """Parses `pool.bin` into each pool's arguments on MinIO's command line."""
    with decoding("pool.bin"):
        return [one.arguments for one in msgspec.msgpack.decode(_body(content), type=_Pools).pools]


def has_several_hosts(arguments: str) -> bool:
    """Whether a command line names more than one server, by a list or by a range."""
    hosts = set(re.findall(r"https?://([^/\s]+)", arguments))
    return len(hosts) > 1 or any("..." in host for host in hosts)


def _body(content: bytes) -> bytes:
    if not content.startswith(b"\x01\0\x01\0"):
        raise Unreadable(Reason.UNKNOWN_FORMAT, "The record has an unknown format.")
    return content[4:]
