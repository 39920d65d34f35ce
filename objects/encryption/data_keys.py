"""Choosing a write's encryption, and making, opening and rewrapping data keys."""

from __future__ import annotations

import hmac
import os
from dataclasses import dataclass, field, replace

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from buckets.configuration.encryption import SSE_KMS, SSE_S3, BucketEncryption
from buckets.values import BucketView
from objects.store import Store
from objects.values.envelope import SSE_C, EncryptionRequest, Envelope
from objstore_core.base.config import config
from objstore_core.base.errors import (
    AccessDenied,
    InvalidArgument,
    InvalidRequest,
    KMSNotFoundException,
    KMSUnavailableException,
)
from objstore_core.kms import control
from objstore_core.kms.keyring import Key, not_found
from objstore_core.kms.names import DEFAULT_KEY, name_of
from objstore_core.kms.wrapping import unwrap_key, wrap_key

_STORE_DEFAULT = EncryptionRequest(SSE_S3)


@dataclass(frozen=True, slots=True)
class DataKey:
    envelope: Envelope
    secret: bytes = field(repr=False)

    def etag(self, md5_hex: str) -> str:
        if not self.envelope.has_opaque_etag:
            return md5_hex
        return hmac.digest(self.secret, b"objstore etag 1" + md5_hex.encode(), "sha256")[:16].hex()


def with_defaults(
    bucket: BucketView, asked: EncryptionRequest | None, *, always: bool
) -> EncryptionRequest | None:
    """What was asked for, or else the bucket's default, or else the store's."""
    default = bucket.configuration.get(BucketEncryption)
    lacks_key = asked is not None and asked.mode == SSE_KMS and asked.key_id is None
    if asked and lacks_key and (default is None or default.algorithm != SSE_KMS):
        return replace(asked, key_id=config().kms.implied_key or None)
    if default is None or default.algorithm is None:
        return asked or (_STORE_DEFAULT if always else None)
    is_kms = default.algorithm == SSE_KMS
    if asked is None:
        asked = EncryptionRequest(default.algorithm, bucket_key=bool(default.bucket_key) and is_kms)
    if is_kms and asked.mode == SSE_KMS and asked.key_id is None:
        return replace(asked, key_id=default.key_id or DEFAULT_KEY)
    return asked


def choose(
    store: Store, bucket: BucketView, asked: EncryptionRequest | None
) -> EncryptionRequest | None:
    """`with_defaults`, if the bucket accepts the result."""
    always = store.config.encryption.always
    if asked is None and not always and not bucket.plan.encrypts_by_default:
        return None
    chosen = with_defaults(bucket, asked, always=always)
    if chosen is None:
        return None
    default = bucket.configuration.get(BucketEncryption)
    if chosen.mode == SSE_C and default is not None and default.block_customer_keys:
        raise AccessDenied("The bucket blocks encryption with customer-provided keys (SSE-C).")
    if chosen.mode == SSE_KMS and chosen.key_id is None:
        raise InvalidArgument(
            "Encryption with aws:kms needs a key id, unless it is the bucket's default.",
            argument_name="x-amz-server-side-encryption-aws-kms-key-id",
        )
    return chosen


async def create(store: Store, bucket: BucketView, wanted: EncryptionRequest) -> DataKey:
    secret, key_id = os.urandom(32), os.urandom(16).hex()
    if wanted.mode == SSE_C:
        assert wanted.customer_key is not None
        wrapped = wrap_key(_customer_cipher(wanted.customer_key, key_id), secret)
        return DataKey(Envelope(SSE_C, key_id, wrapped), secret)
    key = await wrapping_key(store, bucket, wanted)
    envelope = Envelope(
        wanted.mode, key_id, await store.keyring.wrap(key, secret), key.name, key.version
    )
    return DataKey(labelled(envelope, wanted), secret)


def labelled(envelope: Envelope, wanted: EncryptionRequest) -> Envelope:
    """With what the client expects to be returned."""
    return envelope._replace(
        key_id=wanted.key_id, context=wanted.context, bucket_key=wanted.bucket_key
    )


def key_name(wanted: EncryptionRequest) -> str | None:
    return DEFAULT_KEY if wanted.key_id is None else name_of(wanted.key_id)


async def wrapping_key(store: Store, bucket: BucketView, wanted: EncryptionRequest) -> Key:
    """The KMS key of a write, if the bucket's tenant may use it."""
    name = key_name(wanted)
    if name is None:
        raise not_found(str(wanted.key_id))
    try:
        return await store.keyring.key(name, tenant_id=bucket.tenant_id)
    except KMSNotFoundException:
        if name != DEFAULT_KEY:
            raise
    try:
        await store.control(control.ensure_default)
    except KMSUnavailableException as error:  # its message is for operators
        raise KMSUnavailableException("The default key could not be created.") from error
    return await store.keyring.key(name)


def check_customer_key(envelope: Envelope | None, customer_key: bytes | None) -> bytes | None:
    """Refuse a customer's key that is missing, wrong or not needed. Returns SSE-C's data key."""
    if envelope is None or envelope.mode != SSE_C:
        if customer_key is not None:
            raise InvalidRequest("The object is not encrypted with a customer-provided key.")
        return None
    if customer_key is None:
        raise InvalidRequest(
            "The object is encrypted with a customer-provided key (SSE-C). Send that key."
        )
    try:
        return unwrap_key(_customer_cipher(customer_key, envelope.id), envelope.wrapped)
    except InvalidTag:
        raise InvalidRequest("The object is encrypted with another customer key.") from None


async def unwrap(store: Store, envelope: Envelope, customer_key: bytes | None = None) -> DataKey:
    secret = check_customer_key(envelope, customer_key)
    if secret is None:
        secret = await store.keyring.unwrap(envelope.key, envelope.key_version, envelope.wrapped)
    return DataKey(envelope, secret)


async def rewrap(store: Store, envelope: Envelope, version: int = 1) -> Envelope:
    """The envelope under its key's newest version, which is `version` or later.

    Every write calls this just before its commit, since the rewrap job cannot see it until then.
    """
    if envelope.mode == SSE_C:
        return envelope
    key = await store.keyring.key(envelope.key, version=version)
    if key.version <= envelope.key_version:
        return envelope
    secret = (await unwrap(store, envelope)).secret
    wrapped = await store.keyring.wrap(key, secret)
    if await store.keyring.unwrap(key.name, key.version, wrapped) != secret:
        raise KMSUnavailableException(f"The provider of {key.name} returned a different key.")
    return envelope._replace(wrapped=wrapped, key_version=key.version)


def _customer_cipher(customer_key: bytes, key_id: str) -> AESGCM:
    return AESGCM(hmac.digest(customer_key, b"objstore customer key 1" + key_id.encode(), "sha256"))
