"""CloudFront's CreateInvalidation. It names cache tags, or paths as visitors spelled them."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Sequence
from html import unescape

from objstore_core.base.names import new_id
from objstore_core.base.signing.sigv4_client import Signer
from objstore_features.cdn import tags
from objstore_features.cdn.clients.http import Answer, Endpoint, PurgeFailed, request
from objstore_features.cdn.tags import Target

API_URL = "https://cloudfront.amazonaws.com"
# A distribution may have 3,000 exact paths and 15 wildcards in progress.
BATCH = 1000
# AWS's quota of tags for one second.
TAG_BATCH = 150
_MAX_WILDCARDS = 15
# CloudFront caches these whatever their Cache-Control says.
_CACHED_ERRORS = ("500", "502", "503", "504")
_BUSY = ("TooManyInvalidationsInProgress", "Throttling")
_BUSY_WAIT_S = 20
_VERSION = "2020-05-31"
# The start of a path that has only one usual spelling, and that nothing would normalize.
_PLAIN = re.compile(r"(?:[\w-][\w.-]*/?)*", re.ASCII)


def can_invalidate(raw_target: str, key: str) -> bool:
    """Whether a purge of the key covers a request with this path and query."""
    path = _path_of(Target("key", path=key))
    return raw_target.startswith(path[:-1]) if path.endswith("*") else raw_target == path


def purge(endpoint: Endpoint, targets: Sequence[Target]) -> None:
    """Returns once CloudFront has accepted the invalidation, which then takes a while."""
    paths = _tags(endpoint, targets) if endpoint.purge_by_tag else _paths(targets)
    items = "".join(f"<Path>{path}</Path>" for path in sorted(paths))
    body = (
        f'<InvalidationBatch xmlns="http://cloudfront.amazonaws.com/doc/{_VERSION}/">'
        f"<Paths><Quantity>{len(paths)}</Quantity><Items>{items}</Items></Paths>"
        f"<CallerReference>{new_id()}</CallerReference></InvalidationBatch>"
    ).encode()
    answer = _request(endpoint, "POST", "/invalidation", body)
    if answer.status != 201:
        raise _failure(answer)


def check(endpoint: Endpoint) -> list[str]:
    """Warnings about the distribution's settings that no response header can override."""
    distribution, warnings = _distribution(endpoint), []
    uncached = {
        _element(one, "ErrorCode")
        for one in _sections(distribution, "CustomErrorResponse")
        if _element(one, "ErrorCachingMinTTL") == "0"
    }
    if cached := [status for status in _CACHED_ERRORS if status not in uncached]:
        warnings.append(
            f"CloudFront caches errors with status {', '.join(cached)}. Give each a custom error"
            " response with an error caching minimum TTL of 0."
        )
    if not endpoint.purge_by_tag:
        warnings.append(
            "A purge of one bucket empties the whole distribution. Turn on purging by tag."
        )
    return warnings


def _paths(targets: Sequence[Target]) -> set[str]:
    paths = {_path_of(target) for target in targets}
    if "/*" in paths or sum(path.endswith("*") for path in paths) > _MAX_WILDCARDS:
        return {"/*"}
    return paths


def _tags(endpoint: Endpoint, targets: Sequence[Target]) -> set[str]:
    """Reads the distribution each time, because an invalidation cannot tell that tags are off."""
    distribution = _distribution(endpoint)
    headers = [_element(one, "HeaderName") for one in _sections(distribution, "CacheTagConfig")]
    if [name.lower() for name in headers] != ["cache-tag"]:
        raise PurgeFailed(
            "The distribution does not read cache tags from the header Cache-Tag. Set that in its"
            " CacheTagConfig and purge everything, or turn off purging by tag."
        )
    if all(target.scope != "all" for target in targets):
        return {f"#{tags.of_target(target)}" for target in targets}
    # Only a path reaches what was cached without tags, which goes on until every edge has them.
    if _element(distribution, "Status") != "Deployed":
        raise PurgeFailed("The distribution's latest change is still being deployed.", _BUSY_WAIT_S)
    return {"/*"}


def _distribution(endpoint: Endpoint) -> bytes:
    answer = _request(endpoint, "GET")
    if answer.status != 200 or not _sections(answer.body, "DistributionConfig"):
        raise _failure(answer, "Reading the distribution needs cloudfront:GetDistribution. ")
    return answer.body


def _request(endpoint: Endpoint, method: str, path: str = "", body: bytes = b"") -> Answer:
    url = f"{endpoint.url}/{_VERSION}/distribution/{endpoint.resource_id}{path}"
    credentials = endpoint.credentials
    signer = Signer(credentials.api_key_id, credentials.api_token, "us-east-1", "cloudfront")
    digest = hashlib.sha256(body).hexdigest()
    headers = signer.headers(method, url, payload_hash=digest, headers={"content-type": "text/xml"})
    return request(method, url, headers, body)


def _failure(answer: Answer, if_denied: str = "") -> PurgeFailed:
    code, message = (_element(answer.body, name) for name in ("Code", "Message"))
    hint = if_denied if code == "AccessDenied" else ""
    return PurgeFailed(
        f"{hint}CloudFront answered {answer.status}: {code} {message}".strip(),
        _BUSY_WAIT_S if code in _BUSY else 0,
    )


def _sections(document: bytes, name: str) -> list[bytes]:
    return re.findall(f"<{name}>(.*?)</{name}>".encode(), document, re.DOTALL)


def _path_of(target: Target) -> str:
    """A wildcard stands for the rest of a key from its first unusual character."""
    plain = _PLAIN.match(target.path)
    assert plain is not None
    is_exact = target.scope == "key" and plain[0] == target.path
    return f"/{plain[0]}" if is_exact else f"/{plain[0]}*"


def _element(document: bytes, name: str) -> str:
    found = re.search(f"<{name}>([^<]*)<", document.decode(errors="replace"))
    return unescape(found[1]) if found else ""
