"""How cells recognize each other.

A server shows a certificate of the namespace's authority. Its client then sends a key. Both derive
from the namespace's secret, so neither depends on a cell's node key or master key.
"""

from __future__ import annotations

import hmac
import ssl
from functools import lru_cache

from objstore_features.namespace.membership import Membership

HEADER = b"x-objstore-cell"
_SERVER_NAME = "cell.objstore.invalid"


def authority_pem(here: Membership) -> str:
    """Two authorities during a rotation of the secret."""
    return "".join(map(_authority_pem, here.secrets))


def server_context(here: Membership) -> ssl.SSLContext:
    from storage_nodes.node import tls  # noqa: PLC0415  a single store's commands do without X.509

    context = tls.server_context(here.key("authority"), _SERVER_NAME)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    return context


def renew_certificate(context: ssl.SSLContext, here: Membership) -> None:
    """After the secret has changed."""
    from storage_nodes.node import tls  # noqa: PLC0415

    tls.load_certificate(context, here.key("authority"), _SERVER_NAME)


@lru_cache(maxsize=4)
def client_context(authority: str) -> ssl.SSLContext:
    """Names are not checked, since each cell could issue itself a certificate for any."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.check_hostname = False
    context.load_verify_locations(cadata=authority)
    return context


def credential(here: Membership, cell: str) -> bytes:
    """It names the addressed cell, so that a request which reaches another one is refused."""
    return _credential(here.secret, cell)


def is_for_this_cell(here: Membership, sent: bytes) -> bool:
    return any(hmac.compare_digest(sent, _credential(one, here.cell)) for one in here.secrets)


@lru_cache(maxsize=1024)
def _credential(secret: bytes, cell: str) -> bytes:
    return hmac.digest(secret, f"requests to {cell}".encode(), "sha256").hex().encode()


@lru_cache(maxsize=4)
def _authority_pem(secret: bytes) -> str:
    from storage_nodes.node import tls  # noqa: PLC0415

    return tls.authority_pem(hmac.digest(secret, b"authority", "sha256"))
