"""Key pairs for SFTP clients."""

from typing import NamedTuple

from cryptography.hazmat.primitives import serialization as formats
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey


class KeyPair(NamedTuple):
    private: str
    public: str

    def save(self, path):
        path.touch(0o600)
        path.write_text(self.private)
        return path


def new_key(key=None):
    key = key or Ed25519PrivateKey.generate()
    private = key.private_bytes(
        formats.Encoding.PEM, formats.PrivateFormat.OpenSSH, formats.NoEncryption()
    )
    public = key.public_key().public_bytes(formats.Encoding.OpenSSH, formats.PublicFormat.OpenSSH)
    return KeyPair(private.decode(), public.decode())
