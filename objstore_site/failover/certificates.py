"""Mutual TLS between agents, etcd and Patroni, under an authority derived from the password.

It does not depend on the node key, so that rotating that key never touches the database's quorum.
"""

from __future__ import annotations

import hmac
import ssl
import tempfile

from objstore_site.failover.rotation import Rotation, Stage
from objstore_site.home.membership import Membership
from storage_nodes.node import tls


def authority_pem(host: Membership, rotation: Rotation | None = None) -> str:
    """The authorities to trust: two during a rotation, and otherwise one."""
    passwords = (rotation.former, rotation.new) if rotation else (host.cluster_password,)
    return "".join(tls.authority_pem(_secret(password)) for password in passwords)


def host_pem(host: Membership, rotation: Rotation | None = None) -> str:
    """A new private key and its certificate, for use as a server and as a client."""
    is_new = rotation is not None and rotation.stage >= Stage.SIGN
    password = rotation.new if rotation and is_new else host.cluster_password
    # etcd logs a warning for each request whose certificate has a common name.
    return tls.server_pem(_secret(password), host.address, "O=objstore member")


def server_context(host: Membership, rotation: Rotation | None = None) -> ssl.SSLContext:
    """Accepts only clients that belong to the cluster."""
    return _mutual(ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), host, rotation)


def client_context(host: Membership, rotation: Rotation | None = None) -> ssl.SSLContext:
    """Accepts any server of the cluster: each could issue itself a certificate for any name."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    return _mutual(context, host, rotation)


def _mutual(context: ssl.SSLContext, host: Membership, rotation: Rotation | None) -> ssl.SSLContext:
    context.verify_mode = ssl.CERT_REQUIRED
    context.load_verify_locations(cadata=authority_pem(host, rotation))
    with tempfile.NamedTemporaryFile("w") as file:
        file.write(host_pem(host, rotation))
        file.flush()
        context.load_cert_chain(file.name)
    return context


def _secret(password: str) -> bytes:
    return hmac.digest(password.encode(), b"member authority", "sha256")
