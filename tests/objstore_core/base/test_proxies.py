"""Forwarding headers count only from trusted proxies, in ASGI and in WSGI."""

import pytest
from django.test import RequestFactory

from objstore_core.base.config import Config, override
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.proxies import behind_proxies
from objstore_site.console import peers

TRUSTED = ("10.0.0.0/24", "fd00::1")


@pytest.mark.parametrize(
    ("peer", "hops", "proto", "expected"),
    [
        ("192.0.2.9", ["192.0.2.1"], "https", ("192.0.2.9", "http")),
        ("10.0.0.1", ["192.0.2.1:443"], "HTTPS", ("192.0.2.1", "https")),
        ("fd00::1", ["192.0.2.6", "192.0.2.1, 10.0.0.2"], "https, http", ("192.0.2.1", "http")),
        ("::ffff:10.0.0.1", ["[2001:db8::]:80"], "", ("2001:db8::", "http")),
        ("10.0.0.1", ["192.0.2.6, unknown"], "ftp", ("10.0.0.1", "http")),
        ("10.0.0.1", ["192.0.2.6", *["10.0.0.2"] * 16], "", ("10.0.0.2", "http")),
        ("10.0.0.1", [], "https", ("10.0.0.1", "https")),
    ],
)
async def test_client_and_scheme_are_resolved(peer, hops, proto, expected):
    seen = {}

    async def application(scope, receive, send):
        seen.update(scope)

    headers = [(b"x-forwarded-for", hop.encode()) for hop in hops]
    headers.append((b"x-forwarded-proto", proto.encode()))
    scope = {"type": "http", "scheme": "http", "client": (peer, 1), "headers": headers}
    await behind_proxies(application, TRUSTED, strip_headers=True)(scope, None, None)
    assert (seen["client"][0], seen["scheme"]) == expected
    assert seen["headers"] == []

    request = RequestFactory().get(
        "/", REMOTE_ADDR=peer, HTTP_X_FORWARDED_FOR=",".join(hops), HTTP_X_FORWARDED_PROTO=proto
    )
    with override(proxy={"trusted": TRUSTED}, console={"url": "https://console"}):
        peers.apply_trusted_proxies(request.environ)
        assert (peers.address(request), request.scheme) == expected


def test_a_request_from_another_cell_keeps_the_client_that_it_has_resolved():
    request = RequestFactory().get("/", REMOTE_ADDR="10.0.0.1", HTTP_X_FORWARDED_FOR="192.0.2.1")
    request.environ[peers.ENVELOPE] = object()
    with override(proxy={"trusted": TRUSTED}):
        peers.apply_trusted_proxies(request.environ)
    assert request.environ["REMOTE_ADDR"] == "10.0.0.1"


@pytest.mark.parametrize("value", ["proxy.example.org", "10.0.0.1/8", "*"])
def test_invalid_networks_are_rejected(value):
    with pytest.raises(ConfigurationError, match="OBJSTORE_PROXY_TRUSTED"):
        Config.from_env({"OBJSTORE_PROXY_TRUSTED": value})
