"""CloudFront's CreateInvalidation. It names paths exactly as visitors spelled them."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Sequence
from html import unescape

from objstore_core.base.names import new_id
from objstore_core.base.signing.sigv4_client import Signer
from objstore_features.cdn.clients.http import Endpoint, PurgeFailed, request
from objstore_features.cdn.tags import Target

API_URL = "https://cloudfront.amazonaws.com"
# A distribution may have 3,000 exact paths and 15 wildcards in progress.
BATCH = 1000
_MAX_WILDCARDS = 15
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
    paths = {_path_of(target) for target in targets}
    if "/*" in paths or sum(path.endswith("*") for path in paths) > _MAX_WILDCARDS:
        paths = {"/*"}
    items = "".join(f"<Path>{path}</Path>" for path in sorted(paths))
    body = (
        f'<InvalidationBatch xmlns="http://cloudfront.amazonaws.com/doc/{_VERSION}/">'
        f"<Paths><Quantity>{len(paths)}</Quantity><Items>{items}</Items></Paths>"
        f"<CallerReference>{new_id()}</CallerReference></InvalidationBatch>"
    ).encode()
    url = f"{endpoint.url}/{_VERSION}/distribution/{endpoint.resource_id}/invalidation"
    credentials = endpoint.credentials
    signer = Signer(credentials.api_key_id, credentials.api_token, "us-east-1", "cloudfront")
    digest = hashlib.sha256(body).hexdigest()
    headers = signer.headers("POST", url, payload_hash=digest, headers={"content-type": "text/xml"})
    answer = request("POST", url, headers, body)
    if answer.status != 201:
        code, message = (_element(answer.body, name) for name in ("Code", "Message"))
        raise PurgeFailed(
            f"CloudFront answered {answer.status}: {code} {message}".strip(),
            _BUSY_WAIT_S if code in _BUSY else 0,
        )


def _path_of(target: Target) -> str:
    """A wildcard stands for the rest of a key from its first unusual character."""
    plain = _PLAIN.match(target.path)
    assert plain is not None
    is_exact = target.scope == "key" and plain[0] == target.path
    return f"/{plain[0]}" if is_exact else f"/{plain[0]}*"


def _element(document: bytes, name: str) -> str:
    found = re.search(f"<{name}>([^<]*)<", document.decode(errors="replace"))
    return unescape(found[1]) if found else ""
