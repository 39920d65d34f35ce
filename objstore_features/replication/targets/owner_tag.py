"""The owner record of a remote bucket. It is a bucket tag, so that it appears in no listing.

Where tags are refused, a takeover puts it into an object, which fences the former owner.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from contextlib import suppress
from html import escape
from typing import Any
from xml.etree import ElementTree

from objstore_core.base.errors import NoSuchKey, NotOwner
from objstore_core.base.io import bridge
from objstore_core.jobs import instance
from objstore_core.jobs.models import OutsidePlace
from objstore_features.replication.errors import Refused, Unavailable
from objstore_features.replication.models import Link, Remote
from objstore_features.replication.targets.http import RemoteBucket
from storage_nodes.ownership.places import CannotRecord, Place
from storage_nodes.ownership.record import record_name

_TAGGING = {"tagging": ""}


class _StrictBucket(RemoteBucket):
    """A server's internal error does not show that it keeps no record."""

    async def request(self, *arguments: Any, **options: Any) -> tuple[Mapping[str, str], bytes]:
        try:
            return await super().request(*arguments, **options)
        except Refused as error:
            if re.match(r"The remote answered 5(?!01)", str(error)):
                raise Unavailable(str(error)) from error
            raise


class ReplicaPlace(Place):
    """Raises `Unavailable` if the remote is down."""

    # A tenant may control the bucket.
    is_trusted = False
    # Two stores that replicate to each other would never become idle.
    follows_database = False

    def __init__(self, remote: Remote, bucket: str) -> None:
        super().__init__(f"the replica {remote.name}/{bucket}")
        self._remote, self._bucket = remote, bucket
        self._refusal: Exception | None = None  # of the last attempt to read the tags
        self._reads_object = False  # whether an object would count as the record

    def read(self) -> str:
        return self._exchange(None)

    def write(self, text: str, *, is_takeover: bool = False) -> None:
        self._exchange(text, is_takeover)

    def refuse_if_fenced_elsewhere(self, link: Link) -> None:
        """Raises `NotOwner` if another instance owns any replica of the link's tenant.

        Those of other tenants do not count, since a tenant may be able to forge its own records.
        """
        generation = instance.current().generation
        lost = OutsidePlace.objects.filter(state=OutsidePlace.State.FOREIGN, generation=generation)
        if not lost.exists():
            return
        links = Link.objects.filter(bucket__tenant_id=link.bucket.tenant_id).select_related(
            "remote"
        )
        names = [
            ReplicaPlace(one.remote, one.target_bucket).name
            for one in links.defer("report")
            if one.remote
        ]
        if found := lost.filter(name__in=names).first():
            raise NotOwner(f"{found.reason} {instance.FIX}")

    def _exchange(self, new: str | None, is_takeover: bool = False) -> str:
        http, name = _StrictBucket(self._remote, self._bucket, 0), record_name()
        try:
            if new is None:
                return bridge.run(self._read(http, name))
            bridge.run(self._write(http, name, new, is_takeover))
            return new
        except (Refused, NoSuchKey) as error:
            raise CannotRecord(f"Its bucket tags cannot be used. {error}") from error
        finally:
            bridge.run(http.close())

    async def _read(self, http: RemoteBucket, name: str) -> str:
        self._refusal, self._reads_object = None, False
        try:
            if text := (await _get_tags(http)).get(name):
                return text
        except (Refused, NoSuchKey) as error:
            self._refusal = error
        try:
            _, content = await http.request("GET", f".{name}", {})
        except (Refused, NoSuchKey) as error:
            self._reads_object = isinstance(error, NoSuchKey)
        else:
            self._reads_object = True
            return content.decode(errors="replace")
        if self._refusal:
            raise self._refusal
        return ""

    async def _write(self, http: RemoteBucket, name: str, text: str, is_takeover: bool) -> None:
        try:
            if self._refusal:
                raise self._refusal
            await http.put_document("", _TAGGING, _document(await _get_tags(http) | {name: text}))
        except Refused, NoSuchKey:
            if not (is_takeover and self._reads_object):
                raise
            await http.put_document(f".{name}", {}, text)
            if await self._read(http, name) != text:
                raise


async def _get_tags(http: RemoteBucket) -> dict[str, str]:
    try:
        _, document = await http.request("GET", "", _TAGGING)
    except Refused as error:
        if "NoSuchTagSet" in str(error):
            return {}
        raise
    with suppress(ElementTree.ParseError):
        if (root := ElementTree.fromstring(document)).tag.endswith("Tagging"):
            tags = root.iterfind(".//{*}Tag")
            return {tag.findtext("{*}Key", ""): tag.findtext("{*}Value", "") for tag in tags}
    raise Refused("The remote's answer is not a set of tags.")


def _document(tags: dict[str, str]) -> str:
    listed = "".join(
        f"<Tag><Key>{escape(key)}</Key><Value>{escape(value)}</Value></Tag>"
        for key, value in tags.items()
    )
    return f"<Tagging><TagSet>{listed}</TagSet></Tagging>"
