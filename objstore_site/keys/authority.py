"""The authority in `keys/host.json`, by which hosts verify an embedded Redis that uses TLS.

A rotation of the node key cannot replace it, because Redis keeps its certificate until a restart.
With high availability, Redis's certificate does not depend on the node key.
"""

from __future__ import annotations

from dataclasses import replace
from urllib.parse import quote

import redis
from cryptography import x509

from objstore_core.base.config import Config
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.key_files import Kind, Phase
from objstore_core.base.settings.redis_url import RedisAddress
from objstore_site.home import membership
from objstore_site.keys.nodes import own_file
from objstore_site.running import read_servers
from storage_nodes.node import tls

REMEDY = "Restart the first host, then run `objstore keys renew-authority` on each host."


def is_outdated(config: Config) -> bool:
    """Whether this host accepts a Redis certificate that a retired node key has signed."""
    return _records_retired(membership.read(config.home)) or _needs_restart(config)


def renew(config: Config) -> str:
    """Record the current authority, once Redis has a certificate of it."""
    host, keys = membership.read(config.home), own_file(Kind.NODE)
    if keys.phase is not Phase.FINISHED:
        raise ConfigurationError("Finish `objstore keys rotate node` first.")
    if host is None or not _records_retired(host):
        if _needs_restart(config):
            return "The authority is already recorded. Restart this host."
        return "This host does not trust a retired node key. Nothing was changed."
    old, new = host.authority, tls.authority_pem(keys.current)
    address = RedisAddress.parse(host.shared_redis_url)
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
    return "Recorded the new authority." + (" Restart this host." if _needs_restart(config) else "")


def _records_retired(host: membership.Membership | None) -> bool:
    if host is None or host.is_ha:
        return False
    return _authority_in(host.shared_redis_url) == host.authority and _is_retired(host.authority)


def _needs_restart(config: Config) -> bool:
    """Processes that reach Redis without the host's relay have the authority in their URL."""
    running = read_servers(config.home)
    return running is not None and _is_retired(_authority_in(running.redis_url))


def _authority_in(redis_url: str) -> str:
    return str(RedisAddress.parse(redis_url).tls.get("ssl_ca_data", "")) if redis_url else ""


def _is_retired(authority: str) -> bool:
    retired = [one.secret for one in own_file(Kind.NODE).generations if one.retired is not None]
    return bool(authority) and any(
        _public_key(authority) == _public_key(tls.authority_pem(secret)) for secret in retired
    )


def _public_key(pem: str) -> object:
    return x509.load_pem_x509_certificate(pem.encode()).public_key()
