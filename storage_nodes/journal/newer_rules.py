"""Whether the journal on a drive has access rules or locks that a recovery did not get."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from typing import Any
from uuid import UUID

from objstore_core.base.errors import BadFormat, ShardCorrupt, ShardMissing
from objstore_core.django_helpers import statements
from storage_nodes.cluster.marking import is_unknown
from storage_nodes.formats.shard_name import NUMBERS_OF_A_YEAR, JournalName
from storage_nodes.journal.access_tables import DOCUMENT_KINDS, IDENTITIES
from storage_nodes.journal.folder import JournalFolder
from storage_nodes.journal.format import HEADER_SIZE, Decoder, Entry, parse_header
from storage_nodes.stores.base import ShardStore

type Source = ShardStore | JournalFolder

_PIECE = 4 << 20
# A new row of these can bring a `Deny`, or require a code. One of the other tables only grants.
_RESTRICTED_BY_INSERT = ("iam_policy", "iam_membership", "identity_mapping", "second_factor")
# The tables that a log-in updates, and the columns that it changes there.
_SET_BY_LOGIN = {
    "auth_user": ["last_login"],
    "second_factor": ["last_step"],
    "identity_account": ["as_of"],
    "account_user": [],
}
# Serial ids are drawn by both histories, so `date_joined` tells log-ins apart. Every token has its
# own `jti` claim.
_DIFFERS = """
SELECT EXISTS (
    SELECT FROM {table} o, jsonb_populate_record(o, (%(change)s::jsonb #> '{{body,row}}')
                                                    - %(ignored)s::text[]) t
     WHERE o.id = %(id)s
       AND to_jsonb(o) -> 'date_joined' IS NOT DISTINCT FROM to_jsonb(t) -> 'date_joined'
       AND to_jsonb(o) #- '{{claims,jwt:jti}}' <> to_jsonb(t) #- '{{claims,jwt:jti}}')
"""
# A person's first log-in creates a user with its memberships.
_LACKS_MEMBERSHIP = """
SELECT EXISTS (SELECT FROM account_user u WHERE id = %s AND NOT EXISTS (
    SELECT FROM iam_membership WHERE user_id = u.id AND group_id = %s))
"""


async def unknown_files(store: Source, known: int) -> list[JournalName]:
    """In order. `known` is the number of the last file that the recovery had."""
    return sorted([name async for name in store.journal_names() if is_unknown(name, known)])


async def is_out_of_range(store: Source, known: int, lineage: UUID) -> bool:
    """Whether that journal is numbered so far from `known` that `unknown_files` misses its news.

    Each recovery without all drives skips a year of numbers. So the journal is far below after a
    second one, and far above if its own hosts made one.
    """
    near = range(known - NUMBERS_OF_A_YEAR // 2, known + NUMBERS_OF_A_YEAR + 1)
    for name in [name async for name in store.journal_names() if name.number not in near]:
        if await lineage_of(store, name) == lineage:
            return True
    return False


def are_trimmed(unknown: Sequence[JournalName], known: int) -> bool:
    """Whether the first unknown changes remain only in a snapshot, which takes two snapshots."""
    snapshots = {name.number for name in unknown if name.kind == "snap"}
    return len(snapshots) > 1 and unknown[0].number > known + 1


async def entries_of(store: Source, name: JournalName) -> list[Entry] | None:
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
    except BadFormat, ShardCorrupt, ShardMissing:
        return None
    return found


async def lineage_of(store: Source, name: JournalName) -> UUID | None:
    """None if the header is damaged or the file has disappeared."""
    try:
        reader = await store.open(name)
        try:
            return parse_header(bytes(await reader.read(0, HEADER_SIZE))).lineage
        finally:
            await reader.close()
    except BadFormat, ShardCorrupt, ShardMissing:
        return None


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
    if operation == "update" and table in _SET_BY_LOGIN:
        ignored, text = ["revision", *_SET_BY_LOGIN[table]], bytes(entry.payload).decode()
        query = _DIFFERS.format(table=table)
        return bool(statements.rows(query, change=text, ignored=ignored, id=row["id"])[0][0])
    if (operation, table) == ("insert", "iam_membership"):
        return bool(statements.one(_LACKS_MEMBERSHIP, row["user_id"], row["group_id"]))
    if operation == "insert":
        return table in _RESTRICTED_BY_INSERT
    return table in (*IDENTITIES, "tenant", "kms_key")
