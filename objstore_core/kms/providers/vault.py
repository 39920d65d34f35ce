"""HashiCorp Vault's transit engine. The key NAME is the transit key `objstore-NAME`."""

from __future__ import annotations

import base64
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import hvac
import requests

from objstore_core.base.config import Kms, config
from objstore_core.base.outbound import for_requests
from objstore_core.kms.providers.base import ProviderError

_thread = threading.local()


def create(name: str) -> str:
    transit_key = f"objstore-{name}"
    with _transit() as (transit, mount):
        try:
            transit.read_key(transit_key, mount_point=mount)
        except hvac.exceptions.InvalidPath:
            transit.create_key(transit_key, key_type="aes256-gcm96", mount_point=mount)
        else:
            transit.rotate_key(transit_key, mount_point=mount)
    return transit_key


def wrap(reference: str, data_key: bytes) -> str:
    plaintext = base64.b64encode(data_key).decode()
    with _transit() as (transit, mount):
        answer = transit.encrypt_data(reference, plaintext, mount_point=mount)
        return str(answer["data"]["ciphertext"])


def unwrap(reference: str, wrapped: str) -> bytes:
    with _transit() as (transit, mount):
        answer = transit.decrypt_data(reference, wrapped, mount_point=mount)
        return base64.b64decode(answer["data"]["plaintext"])


@contextmanager
def _transit() -> Iterator[tuple[Any, str]]:
    settings = config().kms
    if not (settings.vault_url and settings.vault_token_file):
        raise ProviderError("Set OBJSTORE_KMS_VAULT_URL and OBJSTORE_KMS_VAULT_TOKEN_FILE.")
    try:
        # Read each time, so that Vault Agent can replace it.
        token = settings.vault_token_file.read_text(encoding="utf-8-sig").strip()
        if not (token and token.isascii() and token.isprintable()):
            raise ProviderError(f"{settings.vault_token_file} must hold one line: the token.")
        yield _client(settings, token).secrets.transit, settings.vault_mount
    except (hvac.exceptions.VaultError, requests.RequestException, OSError, UnicodeError) as error:
        raise ProviderError(f"{type(error).__name__}: {error}") from error
    except (KeyError, TypeError) as error:
        raise ProviderError(f"{settings.vault_url} does not answer like Vault.") from error


def _client(settings: Kms, token: str) -> Any:
    """One for each thread, because a `requests` session is not thread-safe."""
    if getattr(_thread, "settings", None) != (settings, token):
        _thread.client = hvac.Client(
            url=settings.vault_url,
            token=token,
            namespace=settings.vault_namespace or None,
            verify=str(settings.vault_ca_file) if settings.vault_ca_file else True,
            timeout=for_requests.timeout(settings.timeout_s),
        )
        for_requests.configure(
            _thread.client.adapter.session, has_own_authorities=bool(settings.vault_ca_file)
        )
        _thread.settings = (settings, token)
    return _thread.client
