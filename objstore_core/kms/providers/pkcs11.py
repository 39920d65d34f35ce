"""An HSM, through PKCS#11. Each version is an AES-256 key that cannot leave the token."""

from __future__ import annotations

import base64
import os
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

import pkcs11
from pkcs11 import Attribute, GCMParams, KeyType, Mechanism, MechanismFlag, ObjectClass

from objstore_core.base.config import Kms, config
from objstore_core.base.names import random_hex
from objstore_core.kms.providers.base import ProviderError
from objstore_core.kms.wrapping import NONCE_BYTES


class _Token:
    """A logged-in session and the keys that it has found."""

    def __init__(self, settings: Kms, pin: str) -> None:
        self.settings = settings
        token = pkcs11.lib(str(settings.pkcs11_module)).get_token(token_label=settings.pkcs11_token)
        self.session: Any = token.open(user_pin=pin, rw=True)
        self._keys: dict[str, Any] = {}

    def key(self, label: str) -> Any:
        if label not in self._keys:
            self._keys[label] = self.session.get_key(ObjectClass.SECRET_KEY, KeyType.AES, label)
        return self._keys[label]


# A session runs one operation at a time, and the log-in state belongs to the whole process.
_lock = threading.Lock()
_open: _Token | None = None
# Tokens lock after a few wrong PINs, so one that was refused is not tried again.
_refused: set[tuple[str, str]] = set()


def create(name: str) -> str:
    label = f"objstore-{name}-{random_hex(8)}"
    with _token() as token:
        token.session.generate_key(
            KeyType.AES,
            256,
            label=label,
            store=True,
            capabilities=MechanismFlag.ENCRYPT | MechanismFlag.DECRYPT,
            template={Attribute.SENSITIVE: True, Attribute.EXTRACTABLE: False},
        )
    return label


def wrap(reference: str, data_key: bytes) -> str:
    nonce = os.urandom(NONCE_BYTES)
    with _token() as token:
        sealed = token.key(reference).encrypt(data_key, **_gcm(nonce))
    return base64.b64encode(nonce + sealed).decode()


def unwrap(reference: str, wrapped: str) -> bytes:
    raw = base64.b64decode(wrapped)
    with _token() as token:
        return bytes(token.key(reference).decrypt(raw[NONCE_BYTES:], **_gcm(raw[:NONCE_BYTES])))


def _gcm(nonce: bytes) -> dict[str, Any]:
    return {"mechanism": Mechanism.AES_GCM, "mechanism_param": GCMParams(nonce)}


@contextmanager
def _token() -> Iterator[_Token]:
    global _open
    settings = config().kms
    if not (settings.pkcs11_module and settings.pkcs11_token and settings.pkcs11_pin_file):
        raise ProviderError(
            "Set OBJSTORE_KMS_PKCS11_MODULE, OBJSTORE_KMS_PKCS11_TOKEN and"
            " OBJSTORE_KMS_PKCS11_PIN_FILE."
        )
    with _lock:
        try:
            if _open is None or _open.settings != settings:
                _close()
                pin = settings.pkcs11_pin_file.read_text(encoding="utf-8-sig").strip("\r\n")
                _open = _log_in(settings, pin)
            yield _open
        except (RuntimeError, OSError, UnicodeError) as error:  # PKCS11Error is a RuntimeError
            _close()
            raise ProviderError(f"{type(error).__name__}: {error}".removesuffix(": ")) from error


def _log_in(settings: Kms, pin: str) -> _Token:
    if (settings.pkcs11_token, pin) not in _refused:
        try:
            return _Token(settings, pin)
        except pkcs11.PinIncorrect:
            _refused.add((settings.pkcs11_token, pin))
    raise ProviderError(f"The token refused the PIN in {settings.pkcs11_pin_file}.")


def _close() -> None:
    global _open
    if _open is not None:
        with suppress(pkcs11.PKCS11Error):
            _open.session.close()
    _open = None
