"""The calls of `mc idp ldap`. Each asks the directory before its transaction begins."""

from __future__ import annotations

from functools import partial
from typing import Any

from objects.store import Store
from objstore_api.s3.minio.admin import policies, service_accounts
from objstore_api.s3.minio.admin.wire import Fields, Request, Route
from objstore_core.base import clock
from objstore_core.base.errors import AccessDenied, InvalidArgument
from objstore_core.tenants.minio import names, rights
from objstore_features.identity import accounts, directory, dn, minio
from objstore_features.identity.people import Person


async def _find_holder(store: Store, request: Request, *, is_attach: bool) -> tuple[str, str]:
    """The kind and DN. Detaching also works for an entry that the directory no longer has."""
    source = await store.ask(minio.authorize, request.actor, "UpdatePolicyAssociation")
    fields = Fields(request.body, "policies", "user", "group")
    user, group = fields.text("user"), fields.text("group")
    if bool(user) == bool(group):
        raise InvalidArgument("Name either a user or a group.")
    if group:
        subject = dn.normalize(group)
        if is_attach and not await directory.ask_async(source, lambda one: one.has_group(subject)):
            raise names.missing("group", group)
        return "group", subject
    if "=" in user and not is_attach:
        return "user", dn.normalize(user)
    if person := await directory.ask_async(source, lambda one: one.by_name_or_dn(user)):
        if is_attach:
            await store.ask(minio.require_mappable, request.actor, source, person)
        return "user", person.subject
    raise names.missing("user", user)


def _associate(request: Request, *, is_attach: bool) -> dict[str, Any]:
    wanted = Fields(request.body, "policies", "user", "group").texts("policies")
    kind, subject = request.prepared
    changed = minio.associate(request.actor, kind, subject, wanted, is_attach=is_attach)
    if not changed:
        raise InvalidArgument("The policy change is already in effect.", kind="attachment")
    field = "policiesAttached" if is_attach else "policiesDetached"
    return {field: changed, "updatedAt": clock.now()}


async def _find_people(store: Store, request: Request) -> list[Person]:
    if not (wanted := request.query.all("user")):
        return []
    await store.ask(rights.require, request.actor, "ListUserPolicies")
    source = await store.ask(minio.directory_of, request.actor.tenant)
    found = await directory.ask_async(source, lambda one: list(map(one.by_name_or_dn, wanted)))
    return [person for person in found if person]


def _policy_entities(request: Request) -> dict[str, Any]:
    query, people = request.query, request.prepared
    users = [dn.normalize(one) if "=" in one else one for one in query.all("user")]
    return policies.entities_of(
        minio.attachments(request.actor, people),
        users + [person.subject for person in people],
        list(map(dn.normalize, query.all("group"))),
        query.all("policy"),
    )


async def _find_key_owner(store: Store, request: Request) -> Person | None:
    """None for the caller."""
    name = service_accounts.new_fields(request).text("targetUser")
    if await store.ask(minio.is_caller, request.actor, name):
        return None
    source = await store.ask(minio.authorize, request.actor, "CreateServiceAccount")
    if person := await directory.ask_async(source, lambda one: one.by_name_or_dn(name)):
        return person
    raise names.missing("user", name)


def _add_key(request: Request) -> dict[str, Any]:
    person = request.prepared
    return service_accounts.add_for(request, person and minio.user_for_key(request.actor, person))


def _list_in_bulk(request: Request) -> dict[str, Any]:
    query = request.query
    return _keys(request, query.all("userDNs"), query.get("listType"), is_all=query.flag("all"))


def _list_of_user(request: Request) -> dict[str, Any]:
    query = request.query
    found = _keys(request, query.all("userDN")[:1], query.get("listType") or "all", is_all=False)
    return next(iter(found.values()), {"serviceAccounts": [], "stsKeys": []})


def _keys(request: Request, wanted: list[str], list_type: str, *, is_all: bool) -> dict[str, Any]:
    subjects = minio.subjects(request.actor, wanted)
    parents = list(subjects) if wanted else []
    try:
        found = service_accounts.keys_of(request.actor, parents, list_type, is_all=is_all)
    except AccessDenied:
        # After exactly this message, mc asks again for the caller's own keys.
        raise AccessDenied("Access Denied.") from None
    return {subjects[name]: keys for name, keys in found.items() if name in subjects}


def _association(*, is_attach: bool) -> Route:
    return Route(
        partial(_associate, is_attach=is_attach),
        encrypted="both",
        prepare=partial(_find_holder, is_attach=is_attach),
        lock=accounts.lock,
    )


ROUTES = {
    "POST idp/ldap/policy/attach": _association(is_attach=True),
    "POST idp/ldap/policy/detach": _association(is_attach=False),
    "GET idp/ldap/policy-entities": Route(
        _policy_entities, ("user", "group", "policy"), "reply", prepare=_find_people
    ),
    "PUT idp/ldap/add-service-account": Route(
        _add_key, (), "both", prepare=_find_key_owner, lock=accounts.lock
    ),
    "GET idp/ldap/list-access-keys": Route(_list_of_user, ("userDN", "listType"), "reply"),
    "GET idp/ldap/list-access-keys-bulk": Route(
        _list_in_bulk, ("userDNs", "all", "listType"), "reply"
    ),
}
