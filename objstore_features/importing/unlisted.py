"""Finds the objects that MinIO serves but does not list: those below another object's key.

Only its inspect call shows them, with one request for each listed key.
"""

from __future__ import annotations

import io
import re
import zipfile
from collections.abc import Iterable
from typing import Any
from urllib.parse import quote, urlencode

from botocore.exceptions import ClientError

from objstore_core.base import minio_payload
from objstore_core.base.errors import InvalidArgument
from objstore_features.importing.findings import NOTE
from objstore_features.replication.errors import reason_of
from objstore_features.replication.formats.inventory import Report
from objstore_features.replication.peers.remote_client import BadAnswer, RemoteClient

# Applications wait for the last pass of an import, so only a dry run inspects more keys.
MAX_KEYS_OF_IMPORT = 1000
_METADATA = "/xl.meta"


class Search:
    """One pass over a bucket. `state` is the run's, and counts the keys that were inspected."""

    def __init__(
        self, client: RemoteClient, bucket: str, state: dict[str, Any], *, is_dry: bool
    ) -> None:
        self._client, self._bucket, self._state, self._is_dry = client, bucket, state, is_dry
        self._has_stopped = False

    def report(self, keys: Iterable[str], report: Report) -> None:
        """Add what these keys hide as `missing`, or one note on why the search has stopped."""
        for key in keys:
            if self._has_stopped or key.endswith("/"):
                continue
            inspected = self._state.get("inspected", 0)
            if inspected >= MAX_KEYS_OF_IMPORT and not self._is_dry:
                self._stop(report, f"only --dry-run inspects more than {MAX_KEYS_OF_IMPORT} keys")
                return
            self._state["inspected"] = inspected + 1
            try:
                hidden = keys_below(self._client, self._bucket, key)
            except (ClientError, BadAnswer) as error:
                self._stop(report, f"inspecting {key} failed: {reason_of(error)}")
                return
            for name in hidden:
                detail = f"MinIO does not list it while it has an object named {key}."
                report.add("missing", bucket=self._bucket, key=name, detail=detail)

    def _stop(self, report: Report, reason: str) -> None:
        self._has_stopped = True
        detail = f"The search for objects that MinIO does not list is incomplete: {reason}"
        report.add(NOTE, bucket=self._bucket, detail=detail)


def keys_below(client: RemoteClient, bucket: str, key: str) -> list[str]:
    """The keys that begin with `key/`, from the names of their files on MinIO's drives."""
    pattern = re.sub(r"[*?\[\\]", r"\\\g<0>", key) + f"/*/**{_METADATA}"
    query = urlencode({"file": pattern, "volume": bucket}, quote_via=quote)
    answer = client.get_path(f"/minio/admin/v3/inspect-data?{query}")
    try:
        paths = zipfile.ZipFile(io.BytesIO(minio_payload.open_inspection(answer))).namelist()
    except InvalidArgument, zipfile.BadZipFile, ValueError:
        raise BadAnswer("The answer is not a valid archive.") from None
    below = (path.partition(f"/{bucket}/{key}/")[2] for path in paths)
    names = {rest.removesuffix(_METADATA) for rest in below if rest.endswith(_METADATA)}
    return sorted(f"{key}/{re.sub('__XLDIR__$', '/', name)}" for name in names)
