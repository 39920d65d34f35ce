"""Auditing of the APIs that exchange a secret or an issuer's token for a session."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from objects.access.auditing import is_denial
from objects.store import Store
from objstore_core.base.errors import StoreError
from objstore_core.tenants import login_audit


@asynccontextmanager
async def audited(store: Store, protocol: str, key_id: str, address: str) -> AsyncIterator[None]:
    """Record whether the block accepts or refuses the key."""
    try:
        yield
    except StoreError as error:
        if is_denial(error):
            await store.control(
                login_audit.record_key, protocol, key_id, address, is_accepted=False
            )
        raise
    await store.control(login_audit.record_key, protocol, key_id, address, is_accepted=True)


@asynccontextmanager
async def audited_token(store: Store, address: str) -> AsyncIterator[None]:
    """Record the refusal of an issuer's token. An accepted one is recorded with its session."""
    try:
        yield
    except StoreError as error:
        if error.status < 500:
            await store.control(login_audit.record, "oidc", None, None, address, is_accepted=False)
        raise
