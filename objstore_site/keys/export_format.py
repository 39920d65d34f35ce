"""The passphrase-protected file of `keys export`. See docs/formats/keys.md."""

from __future__ import annotations

import base64
import hashlib
import json
import os
import unicodedata
from collections.abc import Mapping
from dataclasses import dataclass, field

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from objstore_core.base.errors import BadFormat

MAX_BYTES = 16 << 20
_NAME, _VERSION = "objstore keys", 1
_HEADER = f"{_NAME} {_VERSION}"
_SALT, _NONCE, _CHECKSUM = 16, 12, 4


@dataclass(frozen=True)
class DerivedKey:
    """What scrypt makes of a passphrase. It opens every export that has its salt."""

    salt: bytes
    key: bytes = field(repr=False)

    @classmethod
    def of(cls, passphrase: str, salt: bytes = b"") -> DerivedKey:
        """With a new salt, unless one is given. This takes 128 MiB for a moment."""
        salt = salt or os.urandom(_SALT)
        # Keyboards differ in how they compose accented letters.
        normalized = unicodedata.normalize("NFC", passphrase).encode()
        key = hashlib.scrypt(normalized, salt=salt, n=2**17, r=8, p=1, maxmem=2**28, dklen=32)
        return cls(salt, key)

    def encrypt(self, files: Mapping[str, str]) -> str:
        """The text of an export of `files`."""
        nonce, plain = os.urandom(_NONCE), json.dumps({"files": files}).encode()
        body = self.salt + nonce + AESGCM(self.key).encrypt(nonce, plain, _HEADER.encode())
        return f"{_HEADER}\n{base64.encodebytes(body + _checksum(body)).decode()}"

    def decrypt(self, content: bytes) -> dict[str, str]:
        """The files of an export. Raises `BadFormat`."""
        _, nonce, sealed = _parse(content)
        try:
            plain = AESGCM(self.key).decrypt(nonce, sealed, _HEADER.encode())
        except InvalidTag:
            raise BadFormat("The passphrase is wrong.") from None
        return dict(json.loads(plain)["files"])


def encrypt(files: Mapping[str, str], passphrase: str) -> str:
    """The text of an export of `files`, which maps names to their contents."""
    return DerivedKey.of(passphrase).encrypt(files)


def decrypt(content: bytes, passphrase: str) -> dict[str, str]:
    """BadFormat says whether the file or the passphrase is wrong."""
    return DerivedKey.of(passphrase, _parse(content)[0]).decrypt(content)


def salt_of(content: bytes) -> bytes | None:
    """None unless the content is an intact export."""
    try:
        return _parse(content)[0]
    except BadFormat:
        return None


def _parse(content: bytes) -> tuple[bytes, bytes, bytes]:
    """The salt, the nonce and the ciphertext."""
    header, _, encoded = content.decode("utf-8-sig", "replace").strip().partition("\n")
    if not header.startswith(f"{_NAME} ") or len(content) > MAX_BYTES:
        raise BadFormat("The file was not made by `objstore keys export`.")
    if header.strip() != _HEADER:
        raise BadFormat("The export has an unknown version. Use a newer release of objstore.")
    try:
        decoded = base64.b64decode("".join(encoded.split()), validate=True)
    except ValueError:
        decoded = b""
    body, checksum = decoded[:-_CHECKSUM], decoded[-_CHECKSUM:]
    if len(body) < _SALT + _NONCE or checksum != _checksum(body):
        raise BadFormat("The export is damaged. Use another copy.")
    return body[:_SALT], body[_SALT : _SALT + _NONCE], body[_SALT + _NONCE :]


def _checksum(body: bytes) -> bytes:
    return hashlib.sha256(body).digest()[:_CHECKSUM]
