"""A bucket of any other S3 server, where the version that arrives last becomes the current one."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, suppress
from html import escape
from uuid import UUID

import orjson

from objects.store import Store
from objstore_core.base.db.pools import MISC
from objstore_core.base.errors import NoSuchKey
from objstore_core.django_helpers import statements
from objstore_features.replication.errors import Unavailable, reason_of
from objstore_features.replication.formats.inventory import Entry
from objstore_features.replication.formats.manifest import Manifest
from objstore_features.replication.models import Link, Remote, Transfer
from objstore_features.replication.peers.remote_client import CLIENT_ERRORS, RemoteClient
from objstore_features.replication.targets import plain_protection, plain_versions
from objstore_features.replication.targets.base import Target
from objstore_features.replication.targets.http import RemoteBucket
from objstore_features.replication.targets.plain_upload import PlainUpload
from objstore_features.replication.transfers.changes import Change

_ONE = "FROM replication_plain_replica WHERE link_id = %s AND identity = %s"
# The transfer becomes a put, which sends nothing if it is repeated. A removed link is left alone.
_REMEMBER = """
    WITH sent AS (UPDATE replication_transfer SET action = 'put' WHERE id = %s RETURNING link_id)
    INSERT INTO replication_plain_replica (id, link_id, identity, remote_id, former_ids)
    SELECT gen_random_uuid(), link_id, %s, %s, %s::jsonb FROM sent
    ON CONFLICT (link_id, identity)
    DO UPDATE SET remote_id = excluded.remote_id, former_ids = excluded.former_ids
"""
_OF_OTHERS = """
    SELECT remote_id FROM replication_plain_replica
     WHERE link_id = %s AND remote_id = ANY (%s) AND (identity = %s) IS NOT TRUE
"""
# Of a key's versions, the newest that has been sent.
_NEWEST = """
    SELECT coalesce(source_id, id) FROM version v WHERE same(bucket_id, %s) AND same(key, %s)
       AND EXISTS (SELECT FROM replication_plain_replica
                    WHERE link_id = %s AND identity = coalesce(v.source_id, v.id))
     ORDER BY rank LIMIT 1
"""
# The versions that are there and newer than one that has just arrived, unless they follow anyway.
_REORDER = """
    SELECT (hidden.v).id, queue_transfer(%(link)s, 'reorder', hidden.v, false) FROM (
        SELECT v FROM version sent, version v
         WHERE same(sent.id, %(version)s) AND same(v.bucket_id, sent.bucket_id)
           AND same(v.key, sent.key) AND v.rank < sent.rank
           AND EXISTS (SELECT FROM replication_plain_replica
                        WHERE link_id = %(link)s AND identity = coalesce(v.source_id, v.id)
                       OFFSET 0)
           AND NOT EXISTS (SELECT FROM replication_transfer
                            WHERE version_id = v.id AND link_id = %(link)s AND id > %(transfer)s
                              AND action NOT IN ('amend', 'delete') OFFSET 0)
         ORDER BY v.rank DESC OFFSET 0) hidden
"""


class PlainTarget(Target):
    keeps_identity = False

    def __init__(self, store: Store, link: Link, remote: Remote, bandwidth: float) -> None:
        self._http = RemoteBucket(remote, link.target_bucket, bandwidth)
        self._lanes = store.lanes
        self._link = link
        self._remote = remote
        # The transfers that added nothing at the server, so that they cannot have hidden anything.
        self._skipped: set[int] = set()

    async def apply(self, change: Change) -> bool:
        transfer, key = change.transfer, change.transfer.key
        version = change.version
        identity = (version and version.source_id) or transfer.version_id
        copies = await self._copies(identity)
        if transfer.action == Transfer.Action.DELETE:
            await self._delete(key, identity, copies)
        elif transfer.action == Transfer.Action.AMEND:
            if version is not None:
                await self._amend(key, copies, change.manifest(), with_tags=True)
        else:
            return await self._put(change, identity, copies)
        return True

    def follow_up(self, finished: Sequence[Transfer]) -> Iterable[UUID]:
        """A version that arrived after newer ones has hidden them, so they are sent again."""
        hidden = []
        for one in finished:
            if one.action not in ("amend", "delete") and one.id not in self._skipped:
                given = {"link": self._link.id, "version": one.version_id, "transfer": one.id}
                hidden += [row[0] for row in statements.rows(_REORDER, **given)]
            self._skipped.discard(one.id)
        return hidden

    def entries(self, after: str) -> Iterator[Entry]:
        where = {"Bucket": self._link.target_bucket, "StartAfter": after}
        try:
            with closing(RemoteClient(self._remote)) as client:
                for page in client.pages("list_objects_v2", **where):
                    for row in page.get("Contents", ()):
                        if row["Key"] <= after:
                            raise Unavailable("The remote does not list keys in order.")
                        after = row["Key"]
                        yield Entry(after, "", False, row["Size"], row["ETag"].strip('"'))
        except CLIENT_ERRORS as error:
            raise Unavailable(reason_of(error)) from error

    async def close(self) -> None:
        await self._http.close()

    async def _copies(self, identity: UUID) -> list[str]:
        """The server's ids of a version, oldest first. An id is empty without versioning."""
        this = (self._link.id, identity)
        row = await self._lanes.fetch_one(MISC, f"SELECT remote_id, former_ids {_ONE}", this)
        return [*(row[1] or ()), row[0]] if row else []

    async def _ids_of_others(self, identity: UUID | None, ids: list[str]) -> set[str]:
        """Those of the server's ids that stand for another of our versions."""
        rows = await self._lanes.fetch(MISC, _OF_OTHERS, (self._link.id, ids, identity))
        return {row[0] for row in rows}

    async def _put(self, change: Change, identity: UUID, copies: list[str]) -> bool:
        transfer, key = change.transfer, change.transfer.key
        upload = PlainUpload(self._http, change)
        manifest = None if change.version is None else change.manifest()
        # The copy may be from an earlier attempt, since when the tags may have changed.
        is_stale = True
        if not copies or transfer.action != Transfer.Action.PUT:
            remote_id = await self._find_unanswered(upload, transfer, manifest, copies)
            if remote_id is None:
                if manifest is None or await self._was_deleted_there(transfer, copies):
                    await upload.abort()
                    self._skipped.add(transfer.id)
                    return True
                is_stale = bool(transfer.upload_id)
                if (remote_id := await upload.step(manifest)) is None:
                    return False
            former = [one for one in copies if one not in ("", remote_id)]
            given = (transfer.id, identity, remote_id, orjson.dumps(former).decode())
            await self._lanes.fetch(MISC, _REMEMBER, given, writes=True)
            copies = [remote_id]
        elif transfer.attempted_at is None:
            self._skipped.add(transfer.id)
        if manifest is not None and not manifest.is_marker:
            with_tags = is_stale and manifest.amended_at is not None
            await self._amend(key, copies, manifest, with_tags=with_tags)
        return True

    async def _find_unanswered(
        self, upload: PlainUpload, transfer: Transfer, manifest: Manifest | None, copies: list[str]
    ) -> str | None:
        """The id of the version that an earlier attempt created, if its answer was lost."""
        if transfer.attempted_at is None:
            return None
        listed = await plain_versions.recent(self._http, transfer.key, transfer.attempted_at)
        similar = [
            one
            for one in listed
            if (one.is_marker, one.size) == (transfer.is_marker, transfer.size)
            and one.id not in copies
        ]
        if not similar:
            return None
        known = await self._ids_of_others(None, [one.id for one in listed])
        for one in similar:
            if one.id in known:
                continue
            if one.is_marker:  # one that does not hide our copies is somebody else's
                if all(one.modified >= ours.modified for ours in listed if ours.id in known):
                    return one.id
            elif await upload.is_copy(manifest, one):
                return one.id
        return None

    async def _was_deleted_there(self, transfer: Transfer, copies: list[str]) -> bool:
        """Restoring the order must not bring back a version that the server no longer has.

        A marker is always sent again: lifecycle may have removed it there while it hid nothing.
        """
        if transfer.action != Transfer.Action.REORDER or transfer.is_marker:
            return False
        if transfer.upload_id or not all(copies):
            return False
        return not await plain_versions.may_hold(self._http, transfer.key, copies)

    async def _delete(self, key: str, identity: UUID, copies: list[str]) -> None:
        # MinIO adds no marker on top of a marker, so two of ours can be one there.
        shared = await self._ids_of_others(identity, [one for one in copies if one])
        for remote_id in copies:
            if remote_id and remote_id not in shared:
                with suppress(NoSuchKey):
                    await self._http.request("DELETE", key, {"versionId": remote_id})
        await self._lanes.fetch(MISC, f"DELETE {_ONE}", (self._link.id, identity), writes=True)

    async def _amend(
        self, key: str, copies: list[str], manifest: Manifest, *, with_tags: bool
    ) -> None:
        if not with_tags and manifest.lock is None:
            return
        for remote_id in copies:
            version = {"versionId": remote_id} if remote_id else {}
            if not version and not await self._is_newest(key, manifest.identity):
                continue  # the server has replaced it
            with suppress(NoSuchKey):  # a version that was deleted there stays deleted
                if with_tags:
                    await self._put_tags(key, version, manifest.tags)
                if manifest.lock is not None:
                    await plain_protection.apply_lock(self._http, key, version, manifest.lock)

    async def _is_newest(self, key: str, identity: UUID) -> bool:
        given = (self._link.bucket_id, key, self._link.id)
        return await self._lanes.fetch_one(MISC, _NEWEST, given) == (identity,)

    async def _put_tags(self, key: str, version: dict[str, str], tags: dict[str, str]) -> None:
        listed = "".join(
            f"<Tag><Key>{escape(k)}</Key><Value>{escape(v)}</Value></Tag>" for k, v in tags.items()
        )
        document = f"<Tagging><TagSet>{listed}</TagSet></Tagging>"
        await self._http.put_document(key, version | {"tagging": ""}, document)
