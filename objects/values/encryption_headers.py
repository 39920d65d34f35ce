"""The x-amz-server-side-encryption headers, which S3 and the REST API share."""

from __future__ import annotations

import base64
import hashlib
import json
from ipaddress import IPv6Address, ip_address
from typing import TYPE_CHECKING

from buckets.configuration.encryption import SSE_KMS, SSE_S3
from objects.values.envelope import SSE_C, EncryptionRequest, Envelope
from objstore_core.base.errors import InvalidArgument, InvalidEncryptionAlgorithmError

if TYPE_CHECKING:
    from objects.values.client import Client

ALGORITHM = "x-amz-server-side-encryption"
KEY_ID = f"{ALGORITHM}-aws-kms-key-id"
CONTEXT = f"{ALGORITHM}-context"
BUCKET_KEY = f"{ALGORITHM}-bucket-key-enabled"
MAX_CONTEXT_LENGTH = 2048


def _customer_headers(prefix: str) -> tuple[str, ...]:
    return tuple(f"{prefix}-customer-{name}" for name in ("algorithm", "key", "key-md5"))


CUSTOMER = _customer_headers(ALGORITHM)
COPY_SOURCE_CUSTOMER = _customer_headers("x-amz-copy-source-server-side-encryption")
MANAGED = frozenset((ALGORITHM, KEY_ID, CONTEXT, BUCKET_KEY))
ALL = MANAGED | frozenset(CUSTOMER)


def parse_request(client: Client) -> EncryptionRequest | None:
    """The encryption that a write asks for.

    An unknown algorithm is left to `check_algorithms`, so that a policy can deny it first.
    """
    headers = client.headers
    if ALL.isdisjoint(headers):
        return None
    mode, key_id, context = headers.get(ALGORITHM), headers.get(KEY_ID), headers.get(CONTEXT)
    if mode != SSE_KMS and (key_id is not None or context is not None):
        raise _invalid(ALGORITHM, f"A KMS key id or context needs {ALGORITHM}: {SSE_KMS}.")
    if (algorithm := headers.get(CUSTOMER[0], SSE_S3)) != SSE_S3:
        return EncryptionRequest(SSE_C, customer_algorithm=algorithm)
    if (key := customer_key(client)) is not None:
        if mode is not None:
            raise _invalid(
                ALGORITHM, f"A customer-provided key cannot be combined with {ALGORITHM}."
            )
        return EncryptionRequest(SSE_C, customer_key=key)
    if mode is None:
        return None
    if mode == SSE_C:
        raise _unknown_mode()
    if context is not None:
        check_context(context)
    bucket_key = mode == SSE_KMS and headers.get(BUCKET_KEY, "").lower() == "true"
    return EncryptionRequest(mode, key_id, context, bucket_key)


def check_algorithms(asked: EncryptionRequest) -> None:
    """Refuse an algorithm that the store does not have."""
    if asked.mode not in (SSE_S3, SSE_KMS, SSE_C):
        raise _unknown_mode()
    if asked.customer_algorithm != SSE_S3:
        raise InvalidEncryptionAlgorithmError(
            argument_name=CUSTOMER[0], argument_value=asked.customer_algorithm
        )


def key_of_read(client: Client) -> bytes | None:
    """The customer's key of a GET or HEAD."""
    if ALGORITHM in client.headers or KEY_ID in client.headers:
        raise _invalid(ALGORITHM, f"{ALGORITHM} is not supported for this operation.")
    return customer_key(client)


def customer_key(client: Client, names: tuple[str, ...] = CUSTOMER) -> bytes | None:
    """The key of SSE-C, if any of its three headers was sent. Errors never repeat it."""
    algorithm, encoded, digest = values = [client.headers.get(name) for name in names]
    if values == [None] * 3:
        return None
    if not (client.secure or _is_loopback(client.peer)):
        raise _invalid(names[1], "Requests with a customer-provided key must use HTTPS.")
    if algorithm is None or encoded is None or digest is None:
        missing = names[values.index(None)]
        raise _invalid(missing, f"Requests with a customer-provided key need {missing}.")
    if algorithm != SSE_S3:
        raise InvalidEncryptionAlgorithmError(argument_name=names[0], argument_value=algorithm)
    key = _decoded(encoded)
    if len(key) != 32:
        raise _invalid(names[1], "The customer-provided key must be 32 bytes in base64.")
    if _decoded(digest) != _md5(key):
        raise _invalid(names[2], "The MD5 of the customer-provided key does not match the key.")
    return key


def check_context(encoded: str) -> None:
    try:
        context = len(encoded) <= MAX_CONTEXT_LENGTH and json.loads(_decoded(encoded))
    except ValueError, RecursionError:
        context = None
    if not isinstance(context, dict) or not all(isinstance(one, str) for one in context.values()):
        raise _invalid(
            CONTEXT,
            "The encryption context must be a JSON object of strings, in at most"
            f" {MAX_CONTEXT_LENGTH} characters of base64.",
        )


def describe(
    encryption: Envelope | EncryptionRequest | None, key: bytes | None = None
) -> dict[str, str]:
    """The response headers. `key` is the customer's."""
    if encryption is None:
        return {}
    if encryption.mode == SSE_C:
        digest = {CUSTOMER[2]: base64.b64encode(_md5(key)).decode()} if key else {}
        return {CUSTOMER[0]: SSE_S3, **digest}
    values = {
        ALGORITHM: encryption.mode,
        KEY_ID: encryption.key_id,
        CONTEXT: encryption.context,
        BUCKET_KEY: "true" if encryption.bucket_key else None,
    }
    return {name: value for name, value in values.items() if value}


def _invalid(header: str, message: str) -> InvalidArgument:
    return InvalidArgument(message, argument_name=header)


def _unknown_mode() -> InvalidArgument:
    return _invalid(ALGORITHM, f"The encryption method must be {SSE_S3} or {SSE_KMS}.")


def _decoded(text: str) -> bytes:
    try:
        return base64.b64decode(text, validate=True)
    except ValueError:
        return b""


def _md5(key: bytes) -> bytes:
    return hashlib.md5(key, usedforsecurity=False).digest()


def _is_loopback(peer: str) -> bool:
    try:
        address = ip_address(peer)
    except ValueError:
        return False
    mapped = address.ipv4_mapped if isinstance(address, IPv6Address) else None
    return (mapped or address).is_loopback
