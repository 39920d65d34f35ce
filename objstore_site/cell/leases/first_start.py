"""Keeps a member that has lost its data from voting again, which could undo a granted lease.

etcd has the same check, but skips it when no other member answers.
"""

from __future__ import annotations

import asyncio
import sys

import aiohttp

from objstore_core.base.errors import InvalidRequest
from objstore_core.base.io import strict_paths
from objstore_site.cell.leases import client
from objstore_site.cell.leases.member import Member

_RETRY_AFTER_S = 1.0
_TIMEOUT = aiohttp.ClientTimeout(total=5)


async def refuse_lost_data(member: Member) -> None:
    """A member without data waits until every other one confirms that it has never run."""
    if any(strict_paths.glob(member.directory / "data/member/wal", "*.wal")):
        return
    async with client.session_for(member.service) as session:
        for site, address in member.service.members.items():
            if site != member.site and member.site in await _started(session, site, address):
                raise InvalidRequest(
                    "This site has run before and has lost its data. Start it in its former home,"
                    " or get a new token from `objstore namespace set --auto-failover on`."
                )


async def _started(session: aiohttp.ClientSession, site: str, address: str) -> set[str]:
    """The members that have ever published their client address, as that site knows it."""
    is_first_attempt = True
    while True:
        try:
            async with session.get(f"https://{address}/members", timeout=_TIMEOUT) as response:
                response.raise_for_status()
                return {one["name"] for one in await response.json() if one.get("clientURLs")}
        except (aiohttp.ClientError, TimeoutError) as error:
            if is_first_attempt:
                why = str(error) or "no answer"
                sys.stderr.write(f"Waiting for the lease service of {site} at {address}: {why}\n")
        is_first_attempt = False
        await asyncio.sleep(_RETRY_AFTER_S)
