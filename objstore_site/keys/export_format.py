"""The passphrase-protected file of `keys export`. See docs/formats/keys.md."""

from __future__ import annotations

import base64
import hashlib
import json
import os
import unicodedata
from collections.abc import Mapping

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.kdf.scrypt import Scrypt

from objstore_core.base.errors import BadFormat

MAX_BYTES = 16 << 20
_NAME, _VERSION = "objstore keys", 1
_HEADER = f"{_NAME} {_VERSION}"
_SALT, _NONCE, _CHECKSUM = 16, 12, 4


def encrypt(files: Mapping[str, str], passphrase: str) -> str:
    """The text of an export of `files`, which maps names to their contents."""
    salt, nonce = os.urandom(_SALT), os.urandom(_NONCE)
    plain = json.dumps({"files": files}).encode()
    body = salt + nonce + _cipher(passphrase, salt).encrypt(nonce, plain, _HEADER.encode())
    return f"{_HEADER}\n{base64.encodebytes(body + _checksum(body)).decode()}"


def decrypt(content: bytes, passphrase: str) -> dict[str, str]:
    """BadFormat says whether the file or the passphrase is wrong."""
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
    salt, nonce, sealed = body[:_SALT], body[_SALT : _SALT + _NONCE], body[_SALT + _NONCE :]
    try:
        plain = _cipher(passphrase, salt).decrypt(nonce, sealed, _HEADER.encode())
    except InvalidTag:
        raise BadFormat("The passphrase is wrong.") from None
    return dict(json.loads(plain)["files"])


def _cipher(passphrase: str, salt: bytes) -> AESGCM:
    # Keyboards differ in how they compose accented letters.
    normalized = unicodedata.normalize("NFC", passphrase).encode()
    return AESGCM(Scrypt(salt=salt, length=32, n=2**17, r=8, p=1).derive(normalized))


def _checksum(body: bytes) -> bytes:
    return hashlib.sha256(body).digest()[:_CHECKSUM]
