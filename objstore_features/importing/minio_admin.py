"""Reading quotas, webhook targets and identities from MinIO's admin API."""

from __future__ import annotations

import json
import re
from dataclasses import dataclass, field
from urllib.parse import urlencode

from objstore_core.base import minio_payload
from objstore_features.replication.peers.remote_client import BadAnswer, RemoteClient

_PREFIX = "/minio/admin/v3"
# The name of a target that was configured without one.
DEFAULT_TARGET = "_"
_TARGET_LINE = re.compile(r"notify_webhook(?::(\S+))?(?: (.*))?")
_VARIABLE_LINE = re.compile(
    r"# MINIO_NOTIFY_WEBHOOK_(ENABLE|ENDPOINT|CLIENT_CERT)(?:_([^=]+))?=(.*)"
)
_PAIR = re.compile(r'(\w+)=(?:"(.*?)"(?= \w+=| *$)|(\S*))')


@dataclass(frozen=True, kw_only=True)
class Webhook:
    url: str = field(repr=False)
    token: str = field(repr=False)
    # MinIO does not show a token that a variable sets.
    is_from_variables: bool
    has_client_certificate: bool


def quota_bytes(client: RemoteClient, bucket: str) -> int | None:
    """None if the bucket has no quota."""
    answer = client.get_path(f"{_PREFIX}/get-bucket-quota?{urlencode({'bucket': bucket})}")
    try:
        given = json.loads(answer)
        return int(given.get("size") or given.get("quota") or 0) or None
    except ValueError, TypeError, AttributeError, OverflowError, RecursionError:
        raise BadAnswer("The remote's quota is not valid.") from None


def export_identities(client: RemoteClient) -> bytes:
    """The archive that `mc admin cluster iam export` saves. It has secrets in the clear."""
    return client.get_path(f"{_PREFIX}/export-iam")


def webhooks(client: RemoteClient) -> dict[str, Webhook]:
    """The webhook targets that have an endpoint, by name."""
    payload = client.get_path(f"{_PREFIX}/config")
    return parse_webhooks(minio_payload.decrypt(payload, client.secret).decode(errors="replace"))


def parse_webhooks(config: str) -> dict[str, Webhook]:
    """A disabled target is a comment, and so are variables, which override the stored values."""
    stored: dict[str, dict[str, str]] = {}
    variables: dict[str, dict[str, str]] = {}
    for line in config.splitlines():
        if match := _TARGET_LINE.fullmatch(line):
            pairs = _PAIR.findall(match[2] or "")
            stored[match[1] or DEFAULT_TARGET] = {name: one or other for name, one, other in pairs}
        elif match := _VARIABLE_LINE.fullmatch(line):
            variables.setdefault(match[2] or DEFAULT_TARGET, {})[match[1].lower()] = match[3]
    merged = {name: stored.get(name, {}) | variables.get(name, {}) for name in stored | variables}
    return {
        name: Webhook(
            url=values["endpoint"],
            token=values.get("auth_token", ""),
            is_from_variables=name in variables,
            has_client_certificate=bool(values.get("client_cert")),
        )
        for name, values in merged.items()
        if values.get("endpoint") and values.get("enable") != "off"
    }
