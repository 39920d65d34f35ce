"""TLS settings and their errors."""

import pytest
from cryptography.hazmat.primitives import serialization

from objstore_core.base.config import Config, Tls
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.tls import server_context
from tests.support.certificates import write_certificate


@pytest.mark.parametrize(
    ("cert", "key", "message"),
    [
        (None, "a", "requires OBJSTORE_TLS_CERT_FILE"),
        ("a", "b", "MISMATCH"),
        ("a", "absent", "No such file"),
        ("a", "locked", "keys with a passphrase"),
        ("locked", "a", "expected a PEM certificate"),
    ],
)
def test_unusable_files_are_rejected(tmp_path, cert, key, message):
    write_certificate(tmp_path / "a")
    write_certificate(tmp_path / "b")
    locked = serialization.load_pem_private_key((tmp_path / "a").read_bytes(), None).private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.BestAvailableEncryption(b"secret"),
    )
    (tmp_path / "locked").write_bytes(locked)

    with pytest.raises(ConfigurationError, match=message):
        server_context(Tls(cert_file=cert and tmp_path / cert, key_file=tmp_path / key))


def test_paths_are_relative_to_the_configuration_file(tmp_path):
    file = tmp_path / "objstore.yml"
    file.write_text("tls:\n  cert_file: cert.pem\n  key_file: ''\n")

    settings = Config.from_env({"OBJSTORE_CONFIG": str(file)}).tls

    assert settings == Tls(cert_file=tmp_path / "cert.pem", key_file=None)
