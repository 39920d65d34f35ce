"""The keys by which SFTP clients recognize the store. All hosts read them from the database."""

from __future__ import annotations

from collections.abc import Callable

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ed25519, rsa
from cryptography.hazmat.primitives.serialization import Encoding, PrivateFormat, PublicFormat

from objstore_core.base.config import Sftp
from objstore_core.base.errors import ConfigurationError
from objstore_core.django_helpers.sealed_columns import sealed_column
from objstore_core.tenants.keyring import keyring
from objstore_core.tenants.models import SshHostKey

_GENERATORS: dict[str, Callable[[], serialization.SSHPrivateKeyTypes]] = {
    "ed25519": ed25519.Ed25519PrivateKey.generate,
    "rsa": lambda: rsa.generate_private_key(65537, 3072),  # for clients without Ed25519
}


def private_keys(settings: Sftp) -> list[str]:
    """The configured key, or else the stored ones, which the first call creates."""
    if settings.host_key_file is None:
        return [_stored(kind) for kind in _GENERATORS]
    try:
        text = settings.host_key_file.read_text()
        public_key(text)
    except (OSError, ValueError, TypeError, UnsupportedAlgorithm) as error:
        raise ConfigurationError(
            f"{settings.host_key_file} is not a readable private key without a passphrase: {error}"
        ) from None
    return [text]


def public_key(private_key: str) -> str:
    """Its type and data, as in `known_hosts`."""
    is_openssh = "BEGIN OPENSSH" in private_key
    load = serialization.load_ssh_private_key if is_openssh else serialization.load_pem_private_key
    public = load(private_key.encode(), None).public_key()
    return public.public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH).decode()


def _stored(kind: str) -> str:
    column = sealed_column(SshHostKey, "secret")
    row = SshHostKey.objects.filter(pk=kind).first()
    if row is None:
        key = _GENERATORS[kind]()
        text = key.private_bytes(Encoding.PEM, PrivateFormat.OpenSSH, serialization.NoEncryption())
        secret = keyring().seal_column(column, text.decode(), kind)
        row, _ = SshHostKey.objects.get_or_create(pk=kind, defaults={"secret": secret})
    return keyring().open_column(column, row.secret, kind)
