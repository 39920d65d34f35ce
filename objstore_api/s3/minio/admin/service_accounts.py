"""The calls of `mc admin accesskey` and `mc admin user svcacct`."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any

from objstore_api.s3.minio.admin.wire import Fields, Request, Route, is_enabled
from objstore_core.base.errors import EntityAlreadyExists, InvalidArgument
from objstore_core.tenants.iam.actors import Actor
from objstore_core.tenants.minio import service_accounts
from objstore_core.tenants.minio.service_accounts import AccountInfo, Settings

# How MinIO writes that a key does not expire.
_NEVER = datetime(1970, 1, 1, tzinfo=UTC)
_NEW = ("secretKey", "policy", "name", "description", "status", "expiration")
_CHANGED = tuple(f"new{name[0].upper()}{name[1:]}" for name in _NEW)
# Whether each value of `listType` includes service accounts, and sessions.
_LIST_TYPES = {
    "all": (True, True),
    "svcacc-only": (True, False),
    "sts-only": (False, True),
    "users-only": (False, False),
}


def new_fields(request: Request) -> Fields:
    return Fields(request.body, "targetUser", "accessKey", *_NEW)


def add(request: Request) -> dict[str, Any]:
    return add_for(request, new_fields(request).text("targetUser") or None)


def add_for(request: Request, parent: str | None) -> dict[str, Any]:
    fields = new_fields(request)
    access_key = fields.text("accessKey") or None
    settings = _settings(fields, _NEW)
    try:
        issued, _ = service_accounts.create(request.actor, parent, access_key, settings, exact=True)
    except EntityAlreadyExists as error:
        raise EntityAlreadyExists(error.message, kind=service_accounts.KIND) from None
    return {
        "credentials": {
            "accessKey": issued.access_key,
            "secretKey": issued.secret_key,
            "expiration": issued.expires_at or _NEVER,
        }
    }


def update(request: Request) -> None:
    settings = _settings(Fields(request.body, *_CHANGED), _CHANGED)
    access_key = request.query.required("accessKey")
    service_accounts.update(request.actor, access_key, settings, exact=True)


def delete(request: Request) -> None:
    service_accounts.remove(request.actor, request.query.required("accessKey"))


def info(request: Request) -> dict[str, Any]:
    account = service_accounts.describe(request.actor, request.query.required("accessKey"))
    shown = _account(account) | {"expiration": account.expires_at}
    return shown | {"policy": account.policy or account.inherited_policy}


def access_key_info(request: Request) -> dict[str, Any]:
    return info(request) | {"userType": "Service Account", "userProvider": "builtin"}


def list_of_user(request: Request) -> dict[str, Any]:
    _, accounts = service_accounts.listing(request.actor, request.query.get("user") or None)
    return {"accounts": [_account(account) for account in accounts]}


def list_in_bulk(request: Request) -> dict[str, Any]:
    actor, query = request.actor, request.query
    return keys_of(actor, query.all("users"), query.get("listType"), is_all=query.flag("all"))


def keys_of(actor: Actor, users: list[str], list_type: str, *, is_all: bool) -> dict[str, Any]:
    """By user name. Without `users` or `is_all`, it lists the caller's."""
    if list_type not in _LIST_TYPES:
        raise InvalidArgument(f"The list type must be one of {', '.join(_LIST_TYPES)}.")
    has_accounts, has_sessions = _LIST_TYPES[list_type]
    if is_all and users:
        raise InvalidArgument("Either name users or ask for all of them.")
    if is_all:
        found = service_accounts.listing_of_all(actor)
    else:
        parents: list[str | None] = [*dict.fromkeys(users)]
        found = dict(service_accounts.listing(actor, parent) for parent in parents or [None])
    sessions = service_accounts.sessions_of(actor, list(found)) if has_sessions else {}
    listed = {
        parent: {
            "serviceAccounts": [_account(one) for one in accounts if has_accounts],
            "stsKeys": [_account(one) for one in sessions.get(parent, ())],
        }
        for parent, accounts in found.items()
    }
    if has_accounts == has_sessions:
        return listed
    return {parent: keys for parent, keys in listed.items() if any(keys.values())}


def _settings(fields: Fields, names: tuple[str, ...]) -> Settings:
    secret, policy, name, description, status, expiration = names
    expires_at = _time(fields.text(expiration))
    return Settings(
        secret=fields.text(secret) or None,
        policy=fields.document(policy),
        name=fields.text(name) or None,
        description=fields.text(description) or None,
        enabled=is_enabled(fields.text(status)) if fields.text(status) else None,
        expires_at=None if expires_at == _NEVER else expires_at,
        never_expires=expires_at == _NEVER,
    )


def _time(text: str) -> datetime | None:
    """None for an empty text and for Go's zero time."""
    if not text or text.startswith("0001-01-01T"):
        return None
    try:
        moment = datetime.fromisoformat(text)
        return moment.replace(tzinfo=moment.tzinfo or UTC).astimezone(UTC)
    except ValueError, OverflowError:
        raise InvalidArgument("The expiry must look like 2030-01-31T00:00:00Z.") from None


def _account(account: AccountInfo) -> dict[str, Any]:
    return {
        "accessKey": account.access_key,
        "parentUser": account.parent,
        "accountStatus": "on" if account.enabled else "off",
        "impliedPolicy": not account.policy,
        "name": account.name,
        "description": account.description,
        "expiration": account.expires_at or _NEVER,
    }


ROUTES = {
    "PUT add-service-account": Route(add, (), "both"),
    "POST update-service-account": Route(update, ("accessKey",), "request", empty_status=204),
    "DELETE delete-service-account": Route(delete, ("accessKey",), empty_status=204),
    "GET info-service-account": Route(info, ("accessKey",), "reply"),
    "GET info-access-key": Route(access_key_info, ("accessKey",), "reply"),
    "GET list-service-accounts": Route(list_of_user, ("user",), "reply"),
    "GET list-access-keys-bulk": Route(list_in_bulk, ("users", "all", "listType"), "reply"),
}
