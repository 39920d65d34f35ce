"""Certificates between hosts."""

import ssl
from contextlib import suppress

import pytest

from objstore_core.base import key_files
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.key_files import KeyFile, Kind
from storage_nodes.node import keyfile, tls

SECRET = bytes(range(32))


def handshake(server_context, client_context, name):
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    client = client_context.wrap_bio(down, up, server_hostname=name)
    server = server_context.wrap_bio(up, down, server_side=True)
    for side in (client, server, client, server):
        with suppress(ssl.SSLWantReadError):
            side.do_handshake()
    return client.version()


@pytest.mark.parametrize(
    ("address", "dialled"),
    [
        ("10.0.0.1", "10.0.0.1"),
        ("fd00::1", "fd00::1"),
        ("[fd00::1]", "fd00::1"),
        ("Store-1.Example.org.", "store-1.example.org"),
        ("bücher", "bücher"),
    ],
)
def test_a_certificate_is_valid_for_its_address_only(address, dialled):
    server = tls.server_context(SECRET, address)
    assert handshake(server, tls.client_context(SECRET), dialled)
    with pytest.raises(ssl.SSLCertVerificationError):
        handshake(server, tls.client_context(SECRET), "other.example.org")


@pytest.mark.parametrize("address", ["", "a b", "*.example.org", "10.0.0.256", "a..b", "host:9000"])
def test_an_invalid_address_is_refused(address):
    with pytest.raises(ConfigurationError, match="host name or an IP address"):
        tls.server_pem(SECRET, address)


def test_certificates_follow_a_rotation(tmp_path):
    path = tmp_path / "node.key"

    def contexts():
        secret = keyfile.load_or_create(path).secret
        return tls.server_context(secret, "host"), tls.client_context(secret)

    first = previous = contexts()
    keys = key_files.read(Kind.NODE, path)
    for step in (KeyFile.staged, KeyFile.activated, lambda keys: keys.finished(0)) * 3:
        keys = step(keys)
        key_files.install(Kind.NODE, path, keys)
        server, client = contexts()
        assert handshake(server, previous[1], "host")
        assert handshake(previous[0], client, "host")
        assert handshake(server, first[1], "host")
        previous = server, client
    with pytest.raises(ssl.SSLCertVerificationError):
        handshake(first[0], client, "host")
