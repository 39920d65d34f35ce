"""Keeps a released remote copy for as long as a download reads it.

The lease is a time ahead in `checked`, which is not journaled. The grace period covers the time
between the release and the first renewal.
"""

from __future__ import annotations

import asyncio
import logging
import weakref
from collections.abc import Callable
from contextvars import Context
from uuid import UUID

import psycopg

from objstore_core.base.db.pools import MISC, Lanes
from objstore_core.base.errors import StoreError

log = logging.getLogger(__name__)

RENEW_EVERY_S = 10.0
# A time further ahead is a clock's mistake.
IS_LEASED = "(checked > now() AND checked < now() + interval '2 hours')"
_RENEW = """
UPDATE remote_copy SET checked = clock_timestamp() + interval '1 min'
 WHERE id = %s AND state = 'released' AND problem = '' RETURNING id
"""


def hold(reader: object, lanes: Lanes, copy_id: UUID) -> Callable[[], object]:
    """Renew the lease until the returned function is called, or `reader` is garbage."""
    renewing = _keep_renewing(weakref.ref(reader), lanes, copy_id)
    # In the request's context, a renewal would count as its progress.
    return asyncio.create_task(renewing, name="remote copy lease", context=Context()).cancel


async def _keep_renewing(reader: weakref.ref[object], lanes: Lanes, copy_id: UUID) -> None:
    await asyncio.sleep(RENEW_EVERY_S)
    while reader() is not None:
        try:
            await lanes.fetch(MISC, _RENEW, (copy_id,), writes=True)
        except (StoreError, psycopg.Error) as error:
            log.warning("A download's remote copy was not leased", extra={"why": str(error)})
        await asyncio.sleep(RENEW_EVERY_S)
