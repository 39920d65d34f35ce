"""Certificates between hosts. The authority's key is derived from the node key, which all share."""

from __future__ import annotations

import hmac
import re
import ssl
import tempfile
from contextlib import suppress
from datetime import UTC, datetime
from functools import lru_cache
from ipaddress import ip_address
from itertools import pairwise

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from objstore_core.base.errors import ConfigurationError
from objstore_core.base.outbound.verification import without_strict_mode
from storage_nodes.node.keyfile import latest
from storage_nodes.node.tls_socket import ServerContext

_AUTHORITY = x509.Name.from_rfc4514_string("CN=objstore cluster")
# OpenSSL refuses chains of more than 100 certificates.
_MAX_CHAIN = 50
_HOST_NAME = re.compile(r"([a-z0-9_-]+\.)*[a-z0-9_-]*[a-z_-][a-z0-9_-]*")


def authority_pem(secret: bytes) -> str:
    """The certificate of the authority that signs now."""
    current = latest(secret).current
    return _authority(current, signer=current)


def server_pem(secret: bytes, address: str, subject: str = "CN=objstore host") -> str:
    """A new private key and its certificate for a host name, or an IPv4 or IPv6 address.

    After a rotation, each authority follows, signed by its predecessor. A client that recorded an
    earlier one, as in a Redis URL, therefore still accepts the server.
    """
    names = x509.SubjectAlternativeName([_subject_name(address)])
    key = ec.generate_private_key(ec.SECP256R1())
    private = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()
    used = [one.secret for one in latest(secret).used[-_MAX_CHAIN:]][::-1]
    own = _issue(used[0], x509.Name.from_rfc4514_string(subject), key, names)
    return private + own + "".join(_authority(new, signer=old) for new, old in pairwise(used))


def server_context(secret: bytes, address: str) -> ssl.SSLContext:
    context = ServerContext(ssl.PROTOCOL_TLS_SERVER)
    context.num_tickets = 0  # no client resumes a session
    load_certificate(context, secret, address)
    return context


def load_certificate(context: ssl.SSLContext, secret: bytes, address: str) -> None:
    """Give a server a new certificate for its next connections."""
    with tempfile.NamedTemporaryFile("w") as file:
        file.write(server_pem(secret, address))
        file.flush()
        context.load_cert_chain(file.name)


def client_context(secret: bytes) -> ssl.SSLContext:
    """It also trusts the system's authorities, for a node behind a proxy."""
    return _trusting(latest(secret).accepted)


@lru_cache(maxsize=8)
def _trusting(secrets: tuple[bytes, ...]) -> ssl.SSLContext:
    context = without_strict_mode(ssl.create_default_context())
    context.load_verify_locations(cadata="".join(_authority(one, signer=one) for one in secrets))
    return context


def _authority(secret: bytes, *, signer: bytes) -> str:
    # All authorities have one name, and such certificates do not count towards the path length.
    only_signs = x509.KeyUsage(False, False, False, False, False, True, False, False, False)
    constraints = x509.BasicConstraints(ca=True, path_length=0)
    return _issue(signer, _AUTHORITY, _authority_key(secret), constraints, only_signs)


def _subject_name(address: str) -> x509.GeneralName:
    with suppress(ValueError):
        return x509.IPAddress(ip_address(address.removeprefix("[").removesuffix("]")))
    with suppress(UnicodeError):
        name = address.removesuffix(".").encode("idna").decode().lower()
        if _HOST_NAME.fullmatch(name):
            return x509.DNSName(name)
    raise ConfigurationError(
        f"TLS between hosts needs a host name or an IP address, not {address!r}."
    )


def _authority_key(secret: bytes) -> ec.EllipticCurvePrivateKey:
    # 248 bits are always below the order of the curve.
    number = int.from_bytes(hmac.digest(secret, b"certificate authority", "sha256")[:31])
    return ec.derive_private_key(number + 1, ec.SECP256R1())


def _issue(
    secret: bytes,
    subject: x509.Name,
    key: ec.EllipticCurvePrivateKey,
    *critical: x509.ExtensionType,
) -> str:
    """Certificates do not expire: they are as good as the node key."""
    signer = _authority_key(secret)
    builder = (
        x509.CertificateBuilder()
        .issuer_name(_AUTHORITY)
        .subject_name(subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(datetime(2020, 1, 1, tzinfo=UTC))
        .not_valid_after(datetime(9999, 1, 1, tzinfo=UTC))
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .add_extension(
            x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.public_key()), critical=False
        )
    )
    for extension in critical:
        builder = builder.add_extension(extension, critical=True)
    return builder.sign(signer, hashes.SHA256()).public_bytes(Encoding.PEM).decode()
