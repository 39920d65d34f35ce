"""The key of an object of one chunk, which costs more to unwrap and derive than to use.

It stays with the cached version only under a local KMS key, which the process has in memory
anyway. Other providers are called for each read, and nothing is kept for SSE-C.
"""

from __future__ import annotations

from objects.encryption import data_keys
from objects.metadata.found import VersionView
from objects.store import Store
from objects.values.chunks import SingleChunkDecryptor
from objects.values.envelope import SSE_C, Envelope
from objstore_core.kms.providers.base import LOCAL


async def decryptor_for(
    store: Store, version: VersionView, envelope: Envelope, customer_key: bytes | None
) -> SingleChunkDecryptor:
    """Raises what `data_keys.unwrap` would, as for a KMS key that is disabled or gone."""
    provider = reference = ""
    if envelope.mode != SSE_C and customer_key is None:
        key = await store.keyring.key(envelope.key, version=envelope.key_version)
        provider, reference = key.versions[envelope.key_version - 1]
    if provider == LOCAL and version.decryptor is not None and version.decryptor[0] == reference:
        return version.decryptor[1]
    data_key = await data_keys.unwrap(store, envelope, customer_key)
    decryptor = SingleChunkDecryptor(data_key.secret, version.size)
    if provider == LOCAL:
        version.decryptor = reference, decryptor
    return decryptor
