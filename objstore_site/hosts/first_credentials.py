"""The first tenant's root key, the operator token and the console's admin: `credentials.json`."""

from __future__ import annotations

import secrets

from django.contrib.auth.hashers import make_password
from django.contrib.auth.models import User
from django.core.management.base import CommandError

from objstore_core.base.config import Config
from objstore_core.tenants import accounts, tokens
from objstore_core.tenants import credentials as keys
from objstore_core.tenants.models import AccessKey, Role, Tenant
from objstore_features.namespace.models import Namespace
from objstore_site.home import credentials
from objstore_site.home.directory import Home
from objstore_site.system import ahead

ACTOR = "make run"
ADMIN = "admin"
# An entry of `known` that is never saved: the removal of a host has revoked the admin's password.
NEEDS_PASSWORD = "needs_password"


def complete(current: Config, known: dict[str, str], access_key: str, secret_key: str) -> None:
    """Add the admin and the token to the root key, and save the file if that changes it."""
    admin_user = _admin_name(current, known)
    password, hashed = _admin(current, known, admin_user)
    wanted = {
        "endpoint": credentials.endpoint(current),
        "region": current.s3.region,
        "access_key": access_key,
        "secret_key": secret_key,
        "api_token": _api_token(current, known),
        "admin_user": admin_user,
        "admin_password": password,
        "admin_password_hash": hashed,
    }
    if given := current.cluster.access_key or known.get("given_access_key"):
        wanted["given_access_key"] = given
    if wanted != known:
        credentials.write(Home(current.home).credentials, wanted)


def first_key(current: Config, known: dict[str, str]) -> tuple[str, str]:
    """The root key of the first tenant: the given one, the one told before or its successor.

    Empty when that is served no more: an operator's decision is not undone. A given key replaces
    the one that this home had before.
    """
    given, told = current.cluster, known.get("access_key")
    if not Tenant.objects.filter(name=given.tenant).exists():
        is_taken = AccessKey.objects.filter(pk=told).exists()  # by a tenant of another name
        created = accounts.create_tenant(
            given.tenant,
            actor=ACTOR,
            access_key=given.access_key or (None if is_taken else told),
            secret_key=given.secret_key or (None if is_taken else known.get("secret_key")),
        )
        return created.access_key, created.secret
    root = accounts.find_user(given.tenant)
    if given.access_key or given.secret_key or told is None:
        key_id, secret = given.access_key or told or None, given.secret_key or None
        told = keys.ensure(root, ACTOR, key_id=key_id, secret=secret).access_key
    served = keys.present(root, told)
    if given.access_key and (former := _former_key(known)):
        replaced = keys.present(root, former)
        if replaced and not served:
            raise CommandError(
                f"The key {given.access_key} is disabled or expired, so it cannot replace the root"
                " key. Give another."
            )
        if replaced and served and replaced.access_key != served.access_key:
            keys.delete(replaced.access_key, ACTOR)
    return (served.access_key, served.secret_key) if served else ("", "")


def is_applied(current: Config) -> bool:
    """Whether the store has the root key that this host was given, if any."""
    given = current.cluster
    key = AccessKey.objects.filter(pk=given.access_key).first()
    served = keys.present(key.user, key.pk) if key else None
    return not given.access_key or (served is not None and served.secret_key == given.secret_key)


def _former_key(known: dict[str, str]) -> str | None:
    """In a namespace, the key in the file may be another cell's, which is not ours to replace."""
    if given := known.get("given_access_key"):
        return given
    return None if Namespace.objects.exists() else known.get("access_key")


def _api_token(current: Config, known: dict[str, str]) -> str:
    """This home's operator token. Once it is revoked, the entry stays empty."""
    saved = known.get("api_token")
    if saved == "":
        return ""
    if saved and (token := tokens.find(saved)):
        return saved if tokens.is_valid(token) else ""
    root = accounts.find_user(current.cluster.tenant)
    return tokens.issue(root, "credentials.json", role=Role.OPERATOR, actor=ACTOR)[1]


def _admin_name(current: Config, known: dict[str, str]) -> str:
    """The name of the console's admin. A new one retires the login and root key of the former."""
    former = known.get("admin_user") or ADMIN
    name = current.cluster.admin_user or former
    if name == former:
        return name
    if not User.objects.filter(username=name).exists():
        User.objects.filter(username=former).update(username=name)
    elif User.objects.filter(username=former).exists():
        raise CommandError(f"Another user of the console is already named {name}.")
    is_replaced = current.cluster.access_key == name and known.get("access_key") == former
    if is_replaced and AccessKey.objects.filter(pk=former).exists():
        keys.delete(former, ACTOR)
    return name


def _admin(current: Config, known: dict[str, str], name: str) -> tuple[str, str]:
    """The password of the console's admin, as far as we know it, and its hash."""
    given, told = current.cluster.admin_password, known.get("admin_password")
    if NEEDS_PASSWORD in known:
        given = given or secrets.token_urlsafe(12)
    user = User.objects.filter(username=name).first()
    # Trying a password takes a tenth of a start: only when its hash has changed.
    if user is not None and told is not None and given in ("", told):
        if user.password == known.get("admin_password_hash") or user.check_password(told):
            return told, user.password
        if not given:
            return "", user.password  # somebody has chosen another
    if user is not None and user.last_login and told is None and not given:
        return "", user.password  # another home told it, or this one's file is lost
    if user is None and not given and User.objects.filter(is_superuser=True).exists():
        return "", ""  # an operator has put another in its place
    password = given or told or secrets.token_urlsafe(12)
    user = user or User(username=name, is_staff=True, is_superuser=True)
    user.password = ahead.result(make_password, password)
    user.save()
    return password, user.password
