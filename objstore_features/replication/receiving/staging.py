"""Receiving a large replica or import in pieces, which survive a restart of either side.

The pieces are the parts of a multipart upload, so they are journaled, count against quotas and are
swept when abandoned. The last piece commits a version that is the same as if it had come whole.
"""

from __future__ import annotations

import asyncio
import hashlib
import hmac
from contextlib import suppress
from typing import Any

from msgspec.structs import replace

from objects.encryption import data_keys
from objects.engine import parts
from objects.engine.quotas import check_room
from objects.engine.reading import read_located
from objects.engine.writing import commit_taken
from objects.metadata import queries
from objects.metadata.commits import Row
from objects.metadata.found import locations_of
from objects.metadata.outcomes import refusal
from objects.metadata.queries import Upload
from objects.store import Store
from objects.values import chunks
from objects.values.draft import Draft
from objects.values.staged import STAGED_HEADER
from objstore_core.base.db.pools import MISC
from objstore_core.base.errors import BadDigest, NoSuchKey, NoSuchUpload
from objstore_core.base.io.streams import EMPTY, Body
from objstore_core.base.names import new_id
from objstore_features.replication.access.destination_access import Writer
from objstore_features.replication.formats import protection
from objstore_features.replication.formats.manifest import Manifest, Progress
from objstore_features.replication.receiving import receive

# No S3 request can give a part an ETag with this ending.
_ETAG_SUFFIX = "-staged"
_WINDOW_BYTES = 4 << 20

_FIND = """
    SELECT id FROM upload WHERE bucket_id = %s AND key = %s AND state = 'open'
       AND headers ->> %s = %s ORDER BY id LIMIT 1
"""
# The parts up to the first one that is missing or is not ours.
_PIECES = """
    SELECT id, size FROM (
        SELECT id, number, size, row_number() OVER (ORDER BY number) AS place FROM part
         WHERE upload_id = %s AND etag LIKE %s) ours
     WHERE number = place ORDER BY number
"""
_LOCATE = """
    SELECT json_agg(json_build_array(
        s.id, s.layout, s.state, s.epoch, s.drives, s.size, s.cell_size, s.storage_policy,
        e."offset", e.record_size, e.skip, e.length, s.confirmed, NULL, s.stored_size
    ) ORDER BY e.position)::text
      FROM extent e, LATERAL (SELECT * FROM segment WHERE id = e.segment_id OFFSET 0) s
     WHERE same(e.part_id, %s)
"""


async def receive_piece(
    store: Store, writer: Writer, key: str, manifest: Manifest, content: Body
) -> Progress:
    """Answer one request of a replica that comes in pieces."""
    assert manifest.piece is not None
    staging = Staging(store, writer, key, manifest)
    await staging.load()
    if manifest.piece.offset is None and await _is_settled(store, writer, key, manifest):
        await staging.discard()
        return Progress(received=manifest.body_bytes, is_complete=True)
    return await staging.add(manifest, content)


async def _is_settled(store: Store, writer: Writer, key: str, manifest: Manifest) -> bool:
    """Whether the version is here already, or was deleted here and is to stay so."""
    with suppress(NoSuchKey):
        amend = replace(manifest, action="amend", piece=None)
        await receive.commit(store, writer, key, amend, EMPTY)
        return True
    given = (writer.bucket.id, key, manifest.identity)
    [(is_deleted,)] = await store.lanes.fetch(MISC, "SELECT has_tombstone(%s, %s, %s)", given)
    return is_deleted and not manifest.force


class Staging:
    """The pieces of one version that have arrived. Call `load` first."""

    def __init__(self, store: Store, writer: Writer, key: str, manifest: Manifest) -> None:
        assert manifest.piece is not None
        self._store, self._writer, self._key = store, writer, key
        self._found, self._bucket = writer.found, writer.bucket
        self._piece_bytes, self._total_bytes = manifest.piece.size, manifest.body_bytes
        self._customer_envelope = protection.customer_envelope(manifest)
        # Everything that decides which bytes a piece holds.
        customer = self._customer_envelope
        same = (manifest.identity.hex, manifest.etag, self._total_bytes, self._piece_bytes)
        self._name = hashlib.sha256(repr((*same, customer and customer.id)).encode()).hexdigest()
        self._upload: Upload | None = None
        self._pieces: list[tuple[Any, ...]] = []

    @property
    def received(self) -> int:
        """How many bytes are stored."""
        return sum(size for _, size in self._pieces)

    async def load(self) -> None:
        lanes, where = self._store.lanes, (self._bucket.id, self._key)
        row = await lanes.fetch_one(MISC, _FIND, (*where, STAGED_HEADER, self._name))
        self._upload = await queries.upload(lanes, row[0], *where) if row else None
        self._pieces = await lanes.fetch(MISC, _PIECES, (row[0], f"%{_ETAG_SUFFIX}")) if row else []

    async def add(self, manifest: Manifest, content: Body, *, md5: bytes | None = None) -> Progress:
        """Store the piece if it is the next one, and commit the version once all are here.

        `BadDigest` if the whole does not have the given MD5; the pieces are then dropped.
        """
        assert manifest.piece is not None
        row, draft = await receive.prepare(self._store, self._writer, self._key, manifest)
        if self._upload is None:
            # Refuse before the bytes travel what would be refused after them.
            await check_room(self._store, self._bucket, self._key, manifest.size)
        if manifest.piece.offset == self.received:
            await self._store_piece(self._upload or await self._begin(row, draft), content)
        else:
            while await content.read():
                pass
        if self.received < self._total_bytes:
            return Progress(received=self.received)
        if md5 is not None and await self._md5() != md5:
            await self.discard()
            raise BadDigest("The bytes do not match the source's ETag.")
        await self._commit(row)
        return Progress(received=self._total_bytes, is_complete=True)

    async def discard(self) -> None:
        """Drop what has arrived."""
        if self._upload is not None:
            with suppress(NoSuchUpload):
                await parts.abort(self._store, self._found, self._key, self._upload.upload_id)

    async def _begin(self, version: Row, draft: Draft) -> Upload:
        store, bucket, envelope = self._store, self._bucket, None
        if self._customer_envelope is not None:
            data_keys.choose(store, bucket, self._customer_envelope.as_request())  # may be blocked
        elif (wanted := data_keys.choose(store, bucket, draft.encryption)) is not None:
            envelope = (await data_keys.create(store, bucket, wanted)).envelope
        kept = ("bucket_id", "key", "storage_class", "storage_policy")
        body: dict[str, Any] = {name: version.body[name] for name in kept} | {
            "id": new_id(),
            "headers": {STAGED_HEADER: self._name},
            "metadata": {},
            "tags": {},
            "lock_hold": False,
            "encryption": envelope and envelope.to_json(),
        }
        row = Row("upload", self._found, self._key, body)
        if (outcome := await store.commit(row, self._found)).outcome != "done":
            raise refusal(outcome, row)
        await self.load()
        if self._upload is None or self._pieces:  # another request was quicker
            raise NoSuchUpload(upload_id=body["id"].hex)
        return self._upload

    async def _store_piece(self, upload: Upload, content: Body) -> None:
        store, part_id, encryptor = self._store, new_id(), None
        if upload.envelope is not None:
            # All pieces continue one stream, so they share its salt. The key is this upload's own.
            secret = (await data_keys.unwrap(store, upload.envelope)).secret
            salt = hmac.digest(secret, b"objstore staged salt 1", "sha256")[: chunks.SALT_BYTES]
            part = range(self._total_bytes)[self.received :][: self._piece_bytes]
            encryptor = chunks.Encryptor(secret, 0, self._total_bytes, salt=salt, part=part)
        taken = await store.intake.take(
            content,
            Draft(),
            policy=upload.storage_policy,
            ack=self._bucket.ack,
            name=part_id,
            encryptor=encryptor,
        )
        row = parts.part_row(
            self._found,
            upload,
            part_id,
            len(self._pieces) + 1,
            size=taken.size,
            etag=part_id.hex + _ETAG_SUFFIX,
            checksum=None,
        )
        await commit_taken(store, self._found, row, taken)
        self._pieces.append((part_id, taken.size))

    async def _commit(self, row: Row) -> None:
        upload, envelope = self._upload, self._customer_envelope
        assert upload is not None
        if upload.envelope is not None:
            envelope = await data_keys.rewrap(self._store, upload.envelope)
            envelope = envelope._replace(stored_size=chunks.stored_size(self._total_bytes))
        row.body |= {
            "upload_id": upload.id,
            "part_ids": [part_id for part_id, _ in self._pieces],
            "storage_policy": upload.storage_policy,
            "encryption": envelope and envelope.to_json(),
        }
        outcome = await self._store.commit(row, self._found)
        if outcome.outcome != "done":
            raise refusal(outcome, row)
        if outcome.version_id is None:  # it was here already, or has been deleted
            await self.discard()

    async def _md5(self) -> bytes:
        """Read the pieces back, since the state of a digest does not survive a restart."""
        assert self._upload is not None
        store, digest, decryptor = self._store, hashlib.md5(usedforsecurity=False), None
        if self._upload.envelope is not None:
            secret = (await data_keys.unwrap(store, self._upload.envelope)).secret
            decryptor = chunks.Decryptor(secret, [(0, self._total_bytes)], 0, self._total_bytes)
        for part_id, _ in self._pieces:
            [(located,)] = await store.lanes.fetch(MISC, _LOCATE, (part_id,))
            locations = locations_of(located)
            size = sum(one.length for one in locations)
            for start in range(0, size, _WINDOW_BYTES):
                stop = min(size, start + _WINDOW_BYTES)
                stored = await read_located(store, locations, start, stop)
                plaintext = stored if decryptor is None else decryptor.feed(stored)
                await asyncio.to_thread(digest.update, plaintext)
        return digest.digest()
