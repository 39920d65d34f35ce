"""The authority in `keys/host.json`, by which hosts verify an embedded Redis that uses TLS.

A rotation of the node key cannot replace it: Redis keeps its certificate, and each process its
Redis URL, until a restart.
"""

from __future__ import annotations

from dataclasses import replace
from urllib.parse import quote

import redis
from cryptography import x509

from core.config import Config
from core.errors import ConfigurationError
from core.key_files import Kind, Phase
from core.settings.redis_url import RedisAddress
from objstore_site.hosts import membership
from objstore_site.keys.nodes import own_file
from objstore_site.running import read_servers
from storage_nodes.node import tls

REMEDY = (
    "Restart the host that runs Redis. Then run `objstore keys renew-authority` on each host, and"
    " restart it."
)


def is_outdated(config: Config) -> bool:
    """Whether this host accepts a Redis certificate that a retired node key has signed."""
    running = read_servers(config.home)
    urls = [config.redis.url, running.redis_url if running else ""]
    return any(_is_retired(_authority_in(url)) for url in urls)


def renew(config: Config) -> str:
    """Record the current authority, once Redis has a certificate of it."""
    host, keys = membership.read(config.home), own_file(Kind.NODE)
    if keys.phase is not Phase.FINISHED:
        raise ConfigurationError("Finish `objstore keys rotate node` first.")
    old = _authority_in(config.redis.url)
    if host is None or old != host.authority or not _is_retired(old):
        if is_outdated(config):
            return "The authority is already recorded. Restart this host."
        return "This host does not trust a retired node key. Nothing was changed."
    new = tls.authority_pem(keys.current)
    address = RedisAddress.parse(config.redis.url)
    try:
        with replace(address, tls={**address.tls, "ssl_ca_data": new}).client(timeout_s=10) as one:
            one.ping()
    except redis.RedisError as error:
        raise ConfigurationError(
            f"Redis does not answer with a certificate of the new node key. Restart the host that"
            f" runs it, and try again. {error}"
        ) from None
    redis_url = host.redis_url.replace(quote(old, safe=""), quote(new, safe=""))
    membership.write(config.home, replace(host, authority=new, redis_url=redis_url))
    return "Recorded the new authority. Restart this host."


def _authority_in(redis_url: str) -> str:
    return str(RedisAddress.parse(redis_url).tls.get("ssl_ca_data", "")) if redis_url else ""


def _is_retired(authority: str) -> bool:
    retired = [one.secret for one in own_file(Kind.NODE).generations if one.retired is not None]
    return bool(authority) and any(
        _public_key(authority) == _public_key(tls.authority_pem(secret)) for secret in retired
    )


def _public_key(pem: str) -> object:
    return x509.load_pem_x509_certificate(pem.encode()).public_key()
