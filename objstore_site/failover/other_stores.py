"""Notices that the address of a silent host serves another store, as after a reinstallation."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import suppress

import aiohttp

from objstore_core.base.readiness_codes import STORE_HEADER
from objstore_site.failover.roster import Profile
from objstore_site.system.network import bracketed

_TIMEOUT = aiohttp.ClientTimeout(total=3)


async def among(
    hosts: Sequence[Profile], own_store: str, session: aiohttp.ClientSession
) -> tuple[str, ...]:
    """The names of those whose S3 port names a store that is not ours."""
    stores = await asyncio.gather(*(_store_at(host, session) for host in hosts))
    pairs = zip(hosts, stores, strict=True)
    return tuple(host.name for host, store in pairs if store not in ("", own_store))


async def _store_at(host: Profile, session: aiohttp.ClientSession) -> str:
    """The answer leads only to a warning, so the certificate does not matter."""
    for scheme in ("https", "http") if host.serves_https else ("http",):
        url = f"{scheme}://{bracketed(host.address)}:{host.s3_port}/health"
        with suppress(aiohttp.ClientError, OSError, TimeoutError):
            async with session.head(url, ssl=False, timeout=_TIMEOUT) as response:
                return response.headers.get(STORE_HEADER, "")
    return ""
