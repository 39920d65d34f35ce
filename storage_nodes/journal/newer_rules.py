"""Whether the journal on a drive has access rules or locks that a recovery did not get."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from typing import Any

from objstore_core.base.errors import BadFormat, ShardCorrupt, ShardMissing
from storage_nodes.cluster.marking import is_unknown
from storage_nodes.formats.shard_name import JournalName
from storage_nodes.journal.access_tables import DOCUMENT_KINDS, IDENTITIES
from storage_nodes.journal.format import Decoder, Entry
from storage_nodes.stores.base import ShardStore

_PIECE = 4 << 20
# A new row of these can bring a `Deny`, or require a code. One of the other tables only grants.
_RESTRICTED_BY_INSERT = ("iam_policy", "iam_membership", "identity_mapping", "second_factor")


async def unknown_files(store: ShardStore, known: int) -> list[JournalName]:
    """In order. `known` is the number of the last file that the recovery had."""
    return sorted([name async for name in store.journal_names() if is_unknown(name, known)])


def are_trimmed(unknown: Sequence[JournalName], known: int) -> bool:
    """Whether the first unknown changes remain only in a snapshot, which takes two snapshots."""
    snapshots = {name.number for name in unknown if name.kind == "snap"}
    return len(snapshots) > 1 and unknown[0].number > known + 1


async def entries_of(store: ShardStore, name: JournalName) -> list[Entry] | None:
    """None if the file is damaged or has disappeared."""
    found: list[Entry] = []
    try:
        reader = await store.open(name)
        try:
            decoder, offset = Decoder(reader.size), 0
            while piece := await reader.read(offset, _PIECE):
                found.extend(decoder.feed(piece))
                offset += len(piece)
            decoder.finish()
        finally:
            await reader.close()
    except (BadFormat, ShardCorrupt, ShardMissing):
        return None
    return found


def may_restrict(entry: Entry, has_bucket: Callable[[str], bool]) -> bool:
    """Whether a database without this change could allow a request that it should refuse."""
    change: dict[str, Any] = json.loads(entry.payload, parse_int=str)
    body = change["body"]
    if change["kind"] == "amend":
        is_rule = any(name == "acl" or name.startswith("lock_") for name in body["set"])
        return is_rule and has_bucket(change["bucket"])
    if change["kind"] != "configuration":
        return False
    table, operation, row = body["table"], body["operation"], body["row"]
    if table == "bucket":
        return operation == "delete" and has_bucket(row["id"])
    if table == "bucket_document":
        return row["kind"] in (*DOCUMENT_KINDS, "audit", "object_lock") and has_bucket(
            row["bucket_id"]
        )
    if operation == "insert":
        return table in _RESTRICTED_BY_INSERT
    return table in (*IDENTITIES, "tenant", "kms_key")
