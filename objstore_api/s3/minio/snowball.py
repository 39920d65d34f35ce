"""A PUT of a tar archive that is unpacked into objects."""

from __future__ import annotations

from dataclasses import replace

from objects.services.batches import archives
from objects.store import Store
from objects.values.draft import UNCONDITIONAL, Draft
from objstore_api.s3.minio.refusals import SNOWBALL
from objstore_api.s3.request.subject import bucket_name
from objstore_api.s3.wire import Call, Reply
from objstore_core.base.errors import OperationNotImplemented

_SWITCH = SNOWBALL.removeprefix("x-amz-meta-")
_OPTION = "minio-snowball-"


def is_wanted(draft: Draft) -> bool:
    return draft.metadata.get(_SWITCH, "").lower() == "true"


async def unpack(call: Call, store: Store, draft: Draft) -> Reply:
    """The request's other metadata, tags, lock, encryption and class apply to every object."""
    if call.auth_type == "REST-QUERY-STRING":
        raise OperationNotImplemented("A presigned URL writes one key, so it cannot unpack.")
    if draft.conditions is not UNCONDITIONAL:
        raise OperationNotImplemented("An archive cannot be unpacked under a condition.")
    metadata = {name: value for name, value in draft.metadata.items() if name != _SWITCH}
    options = archives.Options(
        prefix=_as_text(metadata.pop(f"{_OPTION}prefix", "")),
        skips_directories=metadata.pop(f"{_OPTION}ignore-dirs", "").lower() == "true",
        skips_refused=metadata.pop(f"{_OPTION}ignore-errors", "").lower() == "true",
    )
    for name in metadata:
        if name.startswith(_OPTION):
            raise OperationNotImplemented(header=f"x-amz-meta-{name}")
    etag = await archives.unpack(
        store, call.who, bucket_name(call), call.body, replace(draft, metadata=metadata), options
    )
    return Reply(200, [(b"etag", f'"{etag}"'.encode())])


def _as_text(value: str) -> str:
    return value.encode("latin-1").decode(errors="surrogateescape")
