"""The entry of the query APIs: recognizes a request, authenticates it and runs its action."""

from __future__ import annotations

import asyncio
import importlib
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import Any

from django.db import transaction

from objects.access import mfa
from objects.services.logins import audited_token
from objects.store import Store
from objstore_api.s3.query import iam, iam_absent, iam_policies, sts, wire
from objstore_api.s3.query.authentication import authenticate, usable
from objstore_api.s3.query.wire import Parameters, Result
from objstore_api.s3.wire import Call, Operation, Reply
from objstore_core.base import clock, request_context
from objstore_core.base.errors import (
    IDPCommunicationError,
    InvalidAction,
    OperationNotImplemented,
    StoreError,
)
from objstore_core.base.io import deadline
from objstore_core.base.io.streams import read_all
from objstore_core.base.observability import metrics
from objstore_core.tenants.callers import load_caller
from objstore_core.tenants.iam.actors import Actor, connection_keys, lock_tenant
from objstore_core.tenants.iam.operations import Keys
from objstore_core.tenants.principal import MFA_TIME, Caller

MAX_BODY_BYTES = 128 << 10
ACTIONS = {"iam": iam.ACTIONS | iam_policies.ACTIONS | iam_absent.ACTIONS, "sts": sts.ACTIONS}

_WEB_IDENTITY = "AssumeRoleWithWebIdentity"
_SERVICES = {name: service for service in ACTIONS for name in ACTIONS[service]}
_LOGINS = (sts.LDAP_IDENTITY, sts.CLIENT_GRANTS)
_SERVICES |= dict.fromkeys((_WEB_IDENTITY, *_LOGINS), "sts")
# Ignoring one of these would grant more than the client asked for.
_MFA = ("SerialNumber", "TokenCode")
_UNSUPPORTED = ("PermissionsBoundary", "ProviderId")
# Importing the JWT library and parsing a token must not hold up the event loop.
_parsers = ThreadPoolExecutor(1, "oidc")
# Longer than fetching an issuer's metadata and keys may take.
_VERIFY_TIMEOUT_S = 15


def is_query(call: Call) -> bool:
    """Whether a request for `/` is for IAM or STS."""
    if "Action" in call.query:
        return call.method in ("GET", "POST")
    is_form = call.headers.get("content-type", "").startswith("application/x-www-form-urlencoded")
    return call.method == "POST" and is_form


def is_change(action: str) -> bool:
    is_read = action.startswith(("Get", "List")) and action != "GetSessionToken"
    return action in _SERVICES and not is_read


def error_reply(call: Call, error: StoreError) -> Reply:
    return wire.error_reply(error, _SERVICES.get(call.operation.name, "iam"), call.request_id)


async def serve(call: Call, store: Store) -> Reply:
    body = await read_all(call.body, MAX_BODY_BYTES) if call.method == "POST" else b""
    parameters = Parameters.parse(call.raw_query, body)
    action = parameters.get("Action", "")
    if action not in _SERVICES:
        raise InvalidAction(f"The action {action[:64]!r} is not supported.")
    service = _SERVICES[action]
    call.operation = replace(OPERATION, name=action)
    if context := request_context.current.get():
        context.operation = action
    takes_mfa = action in ("AssumeRole", "GetSessionToken")
    for name in parameters.keys() & (_UNSUPPORTED if takes_mfa else _UNSUPPORTED + _MFA):
        raise OperationNotImplemented(f"{name} is not supported.")
    keys = connection_keys(call.peer, call.secure, call.headers)
    if action in _LOGINS or (action == _WEB_IDENTITY and not sts.names_role(parameters)):
        logins = importlib.import_module("objstore_api.s3.query.logins")
        result = await logins.serve(store, parameters, call.peer)
    elif action == _WEB_IDENTITY:
        async with audited_token(store, call.peer):
            claims = await _verify(parameters["WebIdentityToken"])
            result = await store.control(
                sts.assume_role_with_web_identity, claims, parameters, keys
            )
    else:
        caller = await authenticated(call, store, service, body)
        if parameters.keys() & _MFA:
            await mfa.use_code(store, caller, *(parameters[name] for name in _MFA))
            keys = {**keys, MFA_TIME: [str(int(clock.timestamp()))]}
        if not is_change(action):
            result = await store.ask(_run, caller, keys, action, parameters)
        else:
            result = await store.control(_run_change, caller, keys, action, parameters)
    return wire.success(service, action, result, call.request_id)


async def authenticated(call: Call, store: Store, service: str, body: bytes) -> Caller:
    """The caller, once its signature is verified and its rate limits admit the request."""
    try:
        caller = call.caller = await authenticate(call, store, service, body)
    except StoreError:
        metrics.auth_failure.add()
        raise
    metrics.auth_success.add()
    await store.limiter.admit(caller, None)
    if context := request_context.current.get():
        context.principal = caller.key_id
    return caller


def _run(caller: Caller, keys: Keys, action: str, parameters: Parameters) -> Result:
    return ACTIONS[_SERVICES[action]][action](Actor.of_caller(caller, keys), parameters)


@transaction.atomic
def _run_change(caller: Caller, keys: Keys, action: str, parameters: Parameters) -> Result:
    """The caller is read again, since its permissions may have been revoked while it waited."""
    if _SERVICES[action] == "iam":
        lock_tenant(caller.tenant_id)
    return _run(usable(load_caller(caller.key_id)), keys, action, parameters)


async def _verify(token: str) -> Any:
    """On threads of the token's issuer, so that one that is slow holds up no other."""
    loop = asyncio.get_running_loop()
    issuer = await loop.run_in_executor(_parsers, lambda: _oidc().issuer_of(token))
    try:
        return await deadline.acall(
            f"tokens of {issuer}", lambda: _oidc().verify(token), timeout_s=_VERIFY_TIMEOUT_S
        )
    except deadline.Expired:
        raise IDPCommunicationError() from None


def _oidc() -> Any:
    # Gateways that see no web identity never load the JWT and HTTP libraries.
    return importlib.import_module("objstore_core.tenants.iam.oidc")


# `serve` authenticates, because the signature covers the body.
OPERATION = Operation(
    name="Query",
    method="POST",
    level="service",
    query=(),
    optional=(),
    header="",
    wants_version=False,
    body="form",
    handler=serve,
    public=True,
    rechecked=False,
)
