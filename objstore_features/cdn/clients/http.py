"""One request to a purge API, within a deadline."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple
from urllib.parse import urlsplit

import orjson
import urllib3

from objstore_core.base.io import deadline
from objstore_core.base.outbound import for_urllib3, policy
from objstore_features.cdn.credentials import Credentials

TIMEOUT_S = 10.0
_MAX_RESPONSE_BYTES = 256 << 10


@dataclass(frozen=True, kw_only=True)
class Endpoint:
    """An edge server or a provider's API. `resource_id` is the zone, service or distribution."""

    url: str
    resource_id: str
    credentials: Credentials
    purge_by_tag: bool = False


class PurgeFailed(Exception):
    """`retry_after_s` is how long the CDN asked us to wait, or 0."""

    def __init__(self, reason: str, retry_after_s: float = 0) -> None:
        super().__init__(reason)
        self.retry_after_s = retry_after_s


class Answer(NamedTuple):
    status: int
    headers: Mapping[str, str]
    body: bytes

    def json(self) -> dict[str, Any]:
        """The body's JSON object; empty if it is anything else, such as a proxy's error page."""
        try:
            document = orjson.loads(self.body)
        except ValueError:
            return {}
        return document if isinstance(document, dict) else {}

    def number(self, header: str) -> int:
        """A header's value as a whole number, or 0."""
        text = self.headers.get(header, "")
        return int(text) if text.isdecimal() and len(text) < 20 else 0


def request(method: str, url: str, headers: Mapping[str, str], body: bytes = b"") -> Answer:
    """Raises `PurgeFailed` if there is no answer. Redirects are not followed."""
    host = urlsplit(url).netloc

    def exchange() -> Answer:
        with for_urllib3.pool_for(url, deadline_s=TIMEOUT_S) as pool:
            response = pool.request(
                method,
                url,
                body=body or None,
                headers={"User-Agent": "objstore", **headers},
                redirect=False,
                preload_content=False,
            )
            try:
                return Answer(response.status, response.headers, response.read(_MAX_RESPONSE_BYTES))
            finally:
                response.close()

    try:
        return deadline.call(f"CDN at {host}", exchange, timeout_s=TIMEOUT_S)
    except deadline.Expired as error:
        raise PurgeFailed(f"The {error}.") from error
    except (urllib3.exceptions.HTTPError, policy.BadSetting) as error:
        raise PurgeFailed(f"{host} cannot be reached: {error.__cause__ or error}") from error
