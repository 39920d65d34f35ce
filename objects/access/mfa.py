"""Checks the code in a request's `x-amz-mfa`. The evaluator decides where one is needed."""

from __future__ import annotations

import asyncio
import re
from importlib import import_module
from uuid import UUID

from buckets import directory
from objects.access import authorization
from objects.access.evaluator import NEEDS_MFA
from objects.access.requester import Requester
from objects.store import Store
from objects.values.client import MFA_HEADER
from objstore_core.base.errors import AccessDenied, InvalidArgument, StoreError
from objstore_core.tenants.principal import Caller

_VALUE = re.compile(r"(\S.{0,255}?) +([0-9]{3} ?[0-9]{3})")


async def verify(store: Store, who: Requester) -> None:
    """Set `who.mfa_device` if the request has a code. All items of a batch share one check."""
    if value := who.client.headers.get(MFA_HEADER):
        who.mfa_check = who.mfa_check or asyncio.ensure_future(_check(store, who, value))
        who.mfa_device = await who.mfa_check


def is_missing(error: StoreError) -> bool:
    """Whether MFA Delete caused this refusal."""
    return error.message == NEEDS_MFA.reason


async def use_code(store: Store, caller: Caller | None, serial: str, code: str) -> int:
    """The id of the caller's device. The code cannot be used again."""
    if caller is None or caller.table is not None:
        raise AccessDenied("An MFA code needs the credentials of a user.")
    return await store.control(_use, caller.user_id, serial, code)


async def _check(store: Store, who: Requester, value: str) -> int:
    if not (parts := _VALUE.fullmatch(value.strip())):
        raise InvalidArgument(f"{MFA_HEADER} must be the device, a space and its six-digit code.")
    caller = (await authorization.look_up(store, who.credential, None)).caller
    return await use_code(store, caller, parts[1], parts[2])


def _use(user_id: UUID, serial: str, code: str) -> int:
    checker = directory.joined() or import_module("objstore_core.tenants.iam.mfa")
    return int(checker.use_code(user_id, serial, code))
