"""Whose address a request to the console counts for."""

from __future__ import annotations

import pytest
from django.test import RequestFactory

from objstore_core.base.config import config, override
from objstore_site.console import peers
from objstore_site.hosts import doctor


@pytest.mark.parametrize(
    ("url", "forwarded", "peer", "address"),
    [
        ("", "198.51.100.7", "192.0.2.1", "192.0.2.1"),
        ("https://console", "10.0.0.1, 198.51.100.7", "192.0.2.1", "198.51.100.7"),
        ("https://console", "10.0.0.1, 198.51.100.7:50123", "192.0.2.1", "198.51.100.7"),
        ("https://console", "[2001:db8:1:2::3]:50123", "192.0.2.1", "2001:db8:1:2::"),
        ("https://console", "", "192.0.2.1", "192.0.2.1"),
        ("https://console", "unknown", "192.0.2.1", "192.0.2.1"),
        ("", "", "2001:db8:1:2:3:4:5:6", "2001:db8:1:2::"),
        ("", "", "::ffff:192.0.2.1", "192.0.2.1"),
        ("", "", "", None),
        ("https://console", "198.51.100.7", "1.2.3.4", "1.2.3.4"),
    ],
)
def test_a_proxy_is_believed_where_one_is_configured(
    url: str, forwarded: str, peer: str, address: str | None
) -> None:
    request = RequestFactory().get("/", HTTP_X_FORWARDED_FOR=forwarded, REMOTE_ADDR=peer)

    with override(console={"url": url}):
        assert peers.address(request) == address


def test_the_doctor_warns_of_an_unnamed_proxy_and_of_debug_pages() -> None:
    with override(console={"url": "https://console", "debug": True}):
        proxy, debug = doctor._console(config())
    assert "proxy.trusted" in proxy.fix
    assert "console.debug" in debug.fix
    with override(console={"url": "https://console"}, proxy={"trusted": ["10.0.0.1"]}):
        assert not list(doctor._console(config()))
