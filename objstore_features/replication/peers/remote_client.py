"""A boto3 client of a remote whose calls have a deadline, and whose answers have a size limit."""

from __future__ import annotations

import importlib
import io
import ssl
from collections.abc import Callable, Iterator
from functools import partial
from http.client import responses
from typing import Any
from xml.etree import ElementTree

import urllib3
from botocore.exceptions import BotoCoreError, ClientError

from objstore_core.base.io import deadline
from objstore_core.base.io.streams import PIECE
from objstore_core.base.outbound import policy
from objstore_core.django_helpers.sealed_columns import sealed_column
from objstore_core.tenants.keyring import keyring
from objstore_features.replication.models import Remote
from objstore_features.replication.peers import unknown_elements

CONNECT_S = policy.MAX_CONNECT_S
# For a whole exchange, or for each stretch of a long transfer.
ANSWER_S = 30.0
# A page of a listing may take so many times as long.
LISTING_FACTOR = 4
# A request that is slower than this counts as stalled.
MIN_BYTES_PER_S = 2 << 10
MAX_ANSWER_BYTES = 64 << 20
_STRETCH_BYTES = 64 << 10
# A server may skip many deleted keys and return nothing, but not for ever.
_MAX_EMPTY_PAGES = 1000
# For each listing: its rows, and each parameter of the next page with the field that has its value.
_LISTINGS = {
    "list_buckets": (("Buckets",), {"ContinuationToken": "ContinuationToken"}),
    "list_objects_v2": (("Contents",), {"ContinuationToken": "NextContinuationToken"}),
    "list_object_versions": (
        ("Versions", "DeleteMarkers"),
        {"KeyMarker": "NextKeyMarker", "VersionIdMarker": "NextVersionIdMarker"},
    ),
}

Json = dict[str, Any]


class BadAnswer(Exception):
    """The remote's answer is malformed or has no end."""


CLIENT_ERRORS = (BotoCoreError, ClientError, urllib3.exceptions.HTTPError, OSError, BadAnswer)


def secret_of(remote: Remote) -> str:
    return keyring().open_column(sealed_column(Remote, "secret"), remote.secret, remote.id)


def error_code(error: Exception) -> str:
    return (
        str(error.response.get("Error", {}).get("Code")) if isinstance(error, ClientError) else ""
    )


class RemoteClient:
    """Has boto3's S3 operations. They raise one of `CLIENT_ERRORS`, as `deadline.Expired` is."""

    def __init__(self, remote: Remote) -> None:
        # Loaded on first use: gateways import this module, and most never need it.
        boto3, config, self._awsrequest = map(
            importlib.import_module, ("boto3", "botocore.config", "botocore.awsrequest")
        )
        http = importlib.import_module("objstore_core.base.outbound.for_botocore")
        self._name = f"The remote {remote.name}"
        self._remote, self.secret = remote, secret_of(remote)
        self._http = http.Transport(
            verify=ssl.get_default_verify_paths().cafile or True,
            timeout=(CONNECT_S, ANSWER_S),
            max_pool_connections=deadline.MAX_THREADS,
        )
        self._boto = boto3.Session().client(
            "s3",
            endpoint_url=remote.endpoint,
            region_name=remote.region,
            aws_access_key_id=remote.access_key,
            aws_secret_access_key=self.secret,
            config=config.Config(
                retries={"total_max_attempts": 2},
                signature_version="s3v4",
                s3={"addressing_style": "path"},
            ),
        )
        self._boto.meta.events.register("before-send", self._send)
        self._boto.meta.events.register("after-call.s3.ListObjectVersions", _number_rows)
        for name in unknown_elements.OPERATIONS:
            self._boto.meta.events.register(f"after-call.s3.{name}", unknown_elements.record)

    def __getattr__(self, operation: str) -> Callable[..., Json]:
        return partial(self.call, operation)

    def call(self, operation: str, **parameters: Any) -> Json:
        work = partial(self._invoke, operation, parameters)
        return deadline.call(self._name, work, timeout_s=ANSWER_S)

    async def acall(self, operation: str, **parameters: Any) -> Json:
        """`call` for coroutines."""
        work = partial(self._invoke, operation, parameters)
        return await deadline.acall(self._name, work, timeout_s=ANSWER_S)

    async def read(self, stream: Any) -> bytes:
        """The next piece of an object's body; empty at its end."""
        work = partial(_read, stream.read, PIECE, deadline.progress)
        return await deadline.acall(self._name, work, timeout_s=ANSWER_S)

    def pages(self, operation: str, **parameters: Any) -> Iterator[Json]:
        """The pages of a listing. `BadAnswer` if it goes in circles."""
        rows, markers = _LISTINGS[operation]
        recent: list[Json] = []
        empty = 0
        while True:
            work = partial(self._invoke, operation, parameters)
            page = deadline.call(self._name, work, timeout_s=LISTING_FACTOR * ANSWER_S)
            yield page
            following = {name: page[field] for name, field in markers.items() if page.get(field)}
            if not page.get("IsTruncated", operation == "list_buckets" and following):
                return
            empty = 0 if any(page.get(name) for name in rows) else empty + 1
            if not following or following in recent or empty > _MAX_EMPTY_PAGES:
                raise BadAnswer("The remote's listing does not advance.")
            recent = [following, *recent[:100]]
            parameters = {n: v for n, v in parameters.items() if n not in markers} | following

    def get_path(self, path: str) -> bytes:
        """The answer to a signed GET that is not an S3 operation. `path` may have a query."""
        return deadline.call(self._name, partial(self._get_path, path), timeout_s=ANSWER_S)

    def close(self) -> None:
        self._http.close()

    def _get_path(self, path: str) -> bytes:
        auth, keys = map(importlib.import_module, ("botocore.auth", "botocore.credentials"))
        request = self._awsrequest.AWSRequest("GET", self._remote.endpoint.rstrip("/") + path)
        key = keys.Credentials(self._remote.access_key, self.secret)
        auth.S3SigV4Auth(key, "s3", self._remote.region).add_auth(request)
        response = self._send(request.prepare())
        if (status := response.status_code) != 200:
            error: Any = {
                "Error": {"Code": str(status), "Message": responses.get(status, "")},
                "ResponseMetadata": {"HTTPStatusCode": status},
            }
            raise ClientError(error, path.partition("?")[0].rpartition("/")[2])
        return bytes(response.content)

    def _invoke(self, operation: str, parameters: Json) -> Json:
        try:
            answer: Json = getattr(self._boto, operation)(**parameters)
        except CLIENT_ERRORS:
            raise
        except Exception as error:  # botocore's parsers raise anything
            raise BadAnswer(f"The remote's answer is not valid: {str(error)[:300]}") from error
        return answer

    def _send(self, request: Any, **_: Any) -> Any:
        """botocore would read an answer of any length into memory."""
        is_object, request.stream_output = request.stream_output, True
        response = self._http.send(request)
        if is_object and response.status_code < 300:
            if response.status_code == 206:  # some servers send the whole object's checksum
                for name in [n for n in response.headers if n.lower().startswith("x-amz-checksum")]:
                    del response.headers[name]
            return response
        try:
            document = _read(response.raw.read, MAX_ANSWER_BYTES)
            if len(document) >= MAX_ANSWER_BYTES:
                raise BadAnswer("The remote's answer is too long.")
        except BaseException:
            response.raw.close()
            raise
        raw = urllib3.HTTPResponse(io.BytesIO(document), preload_content=False)
        return self._awsrequest.AWSResponse(
            request.url, response.status_code, response.headers, raw
        )


def _read(
    read: Callable[[int], bytes], most_bytes: int, on_stretch: Callable[[], None] = lambda: None
) -> bytes:
    gathered = bytearray()
    while len(gathered) < most_bytes and (stretch := read(_STRETCH_BYTES)):
        gathered += stretch
        if len(stretch) == _STRETCH_BYTES:
            on_stretch()
    return bytes(gathered)


def _number_rows(http_response: Any, parsed: Json, **_: Any) -> None:
    """Give each row its `Position` in the document. boto3 lists versions and markers apart."""
    if http_response.status_code != 200:
        return
    rows = {"Version": parsed.get("Versions", []), "DeleteMarker": parsed.get("DeleteMarkers", [])}
    unnumbered = {name: iter(listed) for name, listed in rows.items()}
    for position, element in enumerate(ElementTree.fromstring(http_response.content)):
        if (name := element.tag.rpartition("}")[2]) in unnumbered:
            next(unnumbered[name])["Position"] = position
