"""Revokes what a removed host's `credentials.json` held, and writes a new one on another host."""

from __future__ import annotations

import secrets
from pathlib import Path

from django.contrib.auth.models import User
from django.db import transaction

from objstore_core.base.config import Config, config, override
from objstore_core.tenants import credentials as keys
from objstore_core.tenants import tokens
from objstore_core.tenants.models import AccessKey, ApiToken, Audit
from objstore_features.namespace.models import Namespace
from objstore_site.home import credentials, membership
from objstore_site.home.directory import Home
from objstore_site.hosts import first_credentials, root_record

_GIVEN = ("access_key", "secret_key", "admin_user", "admin_password")


def remember_given(current: Config) -> None:
    """Keep this start's root login and endpoint for `remove-host`, whose shell may lack them."""
    file = _given_file(current)
    given = {name: value for name in _GIVEN if (value := getattr(current.cluster, name))}
    given |= {"endpoint": credentials.endpoint(current), "region": current.s3.region}
    if given != credentials.read(file):
        file.parent.mkdir(mode=0o711, parents=True, exist_ok=True)
        credentials.write(file, given)


def take_from(host: str, *, actor: str) -> list[str]:
    """Does nothing unless `host` keeps the file. It can be repeated, and returns lines to show."""
    record = root_record.last()
    if record.get("host", membership.FIRST_NODE) != host:
        return []
    if Namespace.objects.exists():
        return [f"The credentials of {host} stay valid, because the namespace's cells share them."]
    is_member = membership.read(config().home) is not None
    if "host" not in record:
        return _revoke_unrecorded(host, actor) if is_member else []
    lines = [] if record.get("revoked") else _revoke(record, actor)
    if not is_member or membership.node_name(config().home) == host:
        return [*lines, "Run this again on a remaining host, which then writes credentials.json."]
    return lines + _write_here()


@transaction.atomic
def _revoke(record: dict[str, str], actor: str) -> list[str]:
    lines, revoked = [], []
    if token := root_record.valid_token(record):
        tokens.revoke(token, actor)
        revoked.append("api_token")
        lines.append(f"The operator token of {record['host']} is revoked.")
    if key := AccessKey.objects.filter(pk=record["generated_key"], enabled=True).first():
        record = record | {"access_key": _replace_key(key, record, actor)}
        revoked.append("secret_key")
        lines.append(f"The generated root key {key.pk} is replaced. Update clients that use it.")
    admin = User.objects.filter(username=record["admin_user"]).first()
    if admin and root_record.digest(admin.password) == record["generated_login"]:
        admin.set_unusable_password()
        admin.save(update_fields=["password"])
        record = record | {"generated_login": root_record.digest(admin.password)}
        revoked.append("admin_password")
        lines.append(f"The generated password of {admin.username} is revoked.")
    root_record.write(record | {"revoked": " ".join(revoked)}, actor)
    return lines


def _replace_key(key: AccessKey, record: dict[str, str], actor: str) -> str:
    """Not a rotation, whose successor the former file would be told at its host's next start."""
    if key.pk == record.get("given_access_key"):
        keys.ensure(key.user, actor, key_id=key.pk, secret=secrets.token_hex(20))
        return key.id
    served = keys.present(key.user, key.pk)
    keys.disable(key.pk, actor)
    if served is None or served.access_key != key.pk:
        return key.id  # it has expired, or the operator has its successor
    return keys.issue_key(key.user, actor, expires_at=key.expires_at).access_key


def _revoke_unrecorded(host: str, actor: str) -> list[str]:
    """An earlier release did not record which of the other credentials it had generated."""
    issued = Audit.objects.filter(action="token.create", actor=first_credentials.ACTOR)
    ids = list(issued.values_list("subject", flat=True))
    for token in ApiToken.objects.filter(pk__in=ids, name="credentials.json"):
        tokens.revoke(token, actor)
    return [
        f"The operator token of {host} is revoked. The host has not recorded its root key and"
        " password, so replace them with `objstore key rotate KEY` and `objstore changepassword`."
    ]


@transaction.atomic
def _write_here() -> list[str]:
    record, home = root_record.last(), Home(config().home)
    remembered = credentials.read(_given_file(config()))
    given = {name: remembered.get(name, "") for name in _GIVEN}
    sources = home.path / root_record.SOURCES_FILE
    known = root_record.restore({"admin_password": given["admin_password"]}, sources)
    s3 = {
        "url": remembered.get("endpoint", config().s3.url),
        "region": remembered.get("region", config().s3.region),
    }
    with override(s3=s3, cluster=given | {"tenant": record["tenant"]}) as current:
        access_key, secret_key = first_credentials.first_key(current, known)
        first_credentials.complete(current, known, access_key, secret_key)
        is_kept = not (given["secret_key"] or record["generated_key"])
        root_record.save(credentials.read(home.credentials), sources, is_key_given=is_kept)
    lines = [f"The current credentials are in {home.credentials}."]
    if given["secret_key"]:
        lines.append("The root key is the one that this host was started with.")
    elif is_kept and access_key:
        lines.append(f"The root key {access_key} stays valid, because you chose its secret.")
    return lines


def _given_file(current: Config) -> Path:
    return Home(current.home).run / "given-credentials.json"
