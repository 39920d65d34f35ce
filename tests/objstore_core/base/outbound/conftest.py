import pytest

from tests.support.forward_proxy import PROXY_VARIABLES, resolve_test_names


@pytest.fixture(autouse=True)
def no_inherited_network_settings(monkeypatch, tmp_path):
    for name in (*PROXY_VARIABLES, "REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE", "AWS_CA_BUNDLE"):
        monkeypatch.delenv(name, raising=False)
    # The system's authorities take long to load.
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "absent.pem"))
    resolve_test_names(monkeypatch)
