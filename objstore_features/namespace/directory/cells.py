"""Founding a namespace, and adding, changing and removing its cells."""

from __future__ import annotations

import base64
import hashlib
import os
import re
import secrets
import zlib
from collections.abc import Sequence
from datetime import timedelta
from typing import Any
from uuid import UUID

import orjson
from django.contrib.sessions.models import Session
from django.db import transaction
from django.db.models import Q

from buckets.models import Bucket, NamespaceEntry
from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import (
    AccessDenied,
    CellUnavailable,
    DeleteConflict,
    EntityAlreadyExists,
    InvalidArgument,
    InvalidRequest,
)
from objstore_core.base.io import bridge
from objstore_core.base.names import new_id
from objstore_core.base.version import (
    IDENTITY_SOURCES,
    SSH_KEYS,
    announcement,
    features_of,
)
from objstore_core.django_helpers import statements
from objstore_core.tenants import audit
from objstore_core.tenants.iam.external import IdentitySource
from objstore_core.tenants.keyring import keyring
from objstore_core.tenants.models import AccountUser, SshKey, Tenant
from objstore_features.namespace import membership, notices, reconcile
from objstore_features.namespace.directory import feed, replica, secret, tables, terms
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.models import Cell, CellStatus, JoinToken, Namespace
from objstore_features.namespace.transport import calls, trust
from objstore_features.namespace.transport.calls import operation
from objstore_features.namespace.transport.pool import Pool, pool_of

MAX_CELLS = 200
MAX_ADDRESSES = 16
TOKEN_LIFETIME = timedelta(hours=1)
_TOKEN_PREFIX = "objstore-namespace-1."
_MAX_TOKEN_BYTES = 16 << 10
_NAME = re.compile(r"[a-z0-9]([a-z0-9-]{0,38}[a-z0-9])?")
_RESERVED = frozenset({Cell.AUTOMATIC, "none"})
_ADDRESS = re.compile(r"(\[[0-9a-fA-F:.]+\]|[A-Za-z0-9_.-]{1,253})(?::([0-9]{1,5}))?")
_WILDCARDS = ("", "*", "0.0.0.0", "::", "[::]")
_REGISTER_BUCKETS = """
INSERT INTO namespace_bucket
    (name, id, tenant_id, container_name, region, created, cell, standby, failed_from, epoch, state)
SELECT name, id, tenant_id, container_name, region, created, %s, '', '', 0, 'active' FROM bucket
"""


@transaction.atomic
def found(name: str | None, addresses: Sequence[str], actor: str) -> None:
    """Make this store the first cell, and the directory, of a new namespace."""
    own = _own_cell(name, addresses)
    _require_unjoined()
    keyring().prepare()
    namespace_id = new_id()
    Namespace.objects.create(
        id=namespace_id,
        secret=membership.seal(os.urandom(32), namespace_id),
        cell=own["name"],
        directory=own["name"],
    )
    Cell.objects.create(**own)
    statements.changed(_REGISTER_BUCKETS, own["name"])
    tables.install()
    audit.record(actor, "namespace.init", own["name"], region=own["region"])


def issue_token(actor: str, member: str | None = None) -> str:
    """A token that lets one cell join within an hour, or gives a `member` the present secret."""
    here = membership.require()
    named = {"member": here.find(member).name} if member else {}
    code = calls.call_directory(here, create_join_code, calls.TIMEOUT_S, actor=actor, **named)
    content = [here.cells[here.directory].addresses, trust.authority_pem(here), code]
    packed = base64.urlsafe_b64encode(zlib.compress(orjson.dumps(content)))
    return _TOKEN_PREFIX + packed.decode().rstrip("=")


def join(token: str, name: str | None, addresses: Sequence[str], actor: str) -> None:
    """Replace this empty store's identities with the namespace's. It can be repeated.

    A cell that has missed a rotation only gets the present secret.
    """
    _parse_token(token)
    if (here := membership.load()) is not None:
        _fetch_secret(here, token)
        return
    own = _own_cell(name, addresses)
    with transaction.atomic():
        _require_empty()
    answer = _present(token, own | announcement())
    with transaction.atomic():
        _require_empty()
        keyring().prepare()
        Namespace.objects.create(
            id=UUID(answer["id"]),
            secret=membership.seal(bytes.fromhex(answer["secret"]), answer["id"]),
            cell=own["name"],
            directory=answer["directory"],
            term=answer["term"],
        )
        tables.install()
        replica.replace_identities(None, answer["identities"])
        Session.objects.all().delete()
        audit.record(actor, "namespace.join", own["name"], directory=answer["directory"])


def change(name: str | None, changes: dict[str, Any], actor: str) -> list[str]:
    """Returns the cells that do not have the change yet."""
    here = membership.require()
    calls.call_directory(here, change_cell, name=name, changes=changes, actor=actor)
    return list(calls.call_directory(here, reconcile.announce_homes, names=[]))


def remove(name: str, actor: str, forget_buckets: bool) -> list[str]:
    """The cell knows the secret until `rotate_secret` has run."""
    here = membership.require()
    if name == here.cell:
        raise InvalidRequest("Shut this cell down, and remove it from another one.")
    calls.call_directory(here, remove_cell, name=name, actor=actor, forget_buckets=forget_buckets)
    return list(calls.call_directory(here, reconcile.announce_homes, names=[]))


def rotate_secret(actor: str) -> None:
    here = membership.require()
    if here.is_directory:
        secret.rotate_secret(actor)
        return
    try:
        name = secret.rotate_secret.__name__
        calls.call(here, here.directory, name, timeout_s=secret.TIMEOUT_S, actor=actor)
    except CellUnavailable:
        # The call's own probes use the former secret, so it may be given up before its answer.
        if not secret.await_rotation(here):
            raise


@operation
def probe_cell(name: str) -> str:
    """Why this cell cannot reach that one; empty if it can."""

    async def probe(here: membership.Membership) -> str:
        pool = pool_of(here, name, or_locally=False)
        return "" if await pool.is_alive() else pool.reason

    return bridge.run(probe(membership.require()))


@operation
@transaction.atomic
def create_join_code(actor: str, member: str = "") -> str:
    code = secrets.token_urlsafe(32)
    JoinToken.objects.filter(expires_at__lt=clock.now()).delete()
    JoinToken.objects.create(
        digest=_digest(code),
        expires_at=clock.now() + TOKEN_LIFETIME,
        cell=member,
        is_for_member=bool(member),
    )
    audit.record(actor, "namespace.token", membership.require().cell)
    return code


@operation
def admit_cell(code: str, cell: dict[str, Any]) -> dict[str, Any]:
    """The only operation that needs no key: the token's code stands in for it."""
    with transaction.atomic():
        valid = JoinToken.objects.filter(digest=_digest(str(code)), expires_at__gt=clock.now())
        token = valid.select_for_update().first()
        if token is None or token.cell not in ("", cell["name"]):
            raise AccessDenied("The token has expired or was used. Create a new one.")
        here, name = membership.require(), _checked_name(cell["name"])
        if token.is_for_member or cell.get("namespace"):
            return _readmit(here, token, cell)
        has_started = CellStatus.objects.filter(name=name).exists()
        if name in here.cells and (not token.cell or has_started):
            raise EntityAlreadyExists(f"There is already a cell {name}. Choose another --name.")
        if here.other_secret:
            raise InvalidRequest("Finish `objstore namespace rotate-secret` first.")
        if IDENTITY_SOURCES not in features_of(cell) and IdentitySource.objects.exists():
            raise InvalidRequest("The namespace has identity sources. Upgrade this store first.")
        if SSH_KEYS not in features_of(cell) and SshKey.objects.exists():
            raise InvalidRequest("The namespace has SSH keys. Upgrade this store first.")
        if len(here.cells) >= MAX_CELLS:
            raise InvalidRequest(f"A namespace has at most {MAX_CELLS} cells.")
        addresses = _unused(name, checked_addresses(cell["addresses"]))
        is_automatic = here.cells[here.cell].default_standby == Cell.AUTOMATIC
        default_standby = Cell.AUTOMATIC if is_automatic else ""
        Cell(name, str(cell["region"]), addresses, True, default_standby).save()
        valid.update(cell=name)
        audit.record("system", "namespace.admit", name, region=cell["region"], addresses=addresses)
    return {
        "id": here.id,
        "secret": here.secret.hex(),
        "term": here.term,
        "directory": here.directory,
        "identities": feed.read_identities(),
    }


@operation
@transaction.atomic
def change_cell(name: str | None, changes: dict[str, Any], actor: str) -> None:
    """Set `addresses`, `accepts_buckets` or `default_standby` of one cell, or of all."""
    here = membership.require()
    cells = Cell.objects.all() if name is None else Cell.objects.filter(name=here.find(name).name)
    if "addresses" in changes:
        if name is None:
            raise InvalidArgument("Name the cell whose addresses change.", field="addresses")
        changes["addresses"] = _unused(name, checked_addresses(changes["addresses"]))
    if (standby := changes.get("default_standby")) == "none":
        changes["default_standby"] = ""
    elif standby and standby != Cell.AUTOMATIC and here.find(standby).name == name:
        raise InvalidArgument("A cell cannot be its own standby.", field="default_standby")
    cells.update(**changes)
    audit.record(actor, "namespace.change", name or "all cells", **changes)


@operation
@transaction.atomic
def remove_cell(name: str, actor: str, forget_buckets: bool) -> None:
    here = membership.require()
    if here.find(name).name == here.directory:
        raise DeleteConflict(f"{name} holds the directory. Promote another cell first.")
    if here.lease_service:
        raise DeleteConflict(
            f"{name} has the keys of the lease service. Run `objstore namespace set"
            " --auto-failover off` first, and turn it on again afterwards."
        )
    homed = NamespaceEntry.objects.filter(cell=name)
    if homed.exclude(standby="").exists():
        raise DeleteConflict(f"Move the buckets of {name}, or fail over to their standbys, first.")
    if (example := homed.first()) and not forget_buckets:
        raise DeleteConflict(
            f"{name} is the home of {example.name}. Move its buckets or fail over to their other"
            " copies, or give --forget-buckets if they are lost for good."
        )
    forgotten, _ = homed.delete()
    backed = NamespaceEntry.objects.filter(Q(standby=name) | Q(failed_from=name))
    backed.update(standby="", failed_from="")
    Cell.objects.filter(default_standby=name).update(default_standby="")
    Cell.objects.filter(name=name).delete()
    CellStatus.objects.filter(name=name).delete()
    audit.record(actor, "namespace.remove", name, forgotten_buckets=forgotten)
    notices.add(
        notices.Kind.SECRET,
        name,
        f"The removed cell {name} knows the secret. Run `objstore namespace rotate-secret`.",
    )


def _present(token: str, cell: dict[str, Any]) -> Any:
    addresses, authority, code = _parse_token(token)

    async def ask() -> Any:
        pool = Pool("of the directory", tuple(addresses), authority, b"")
        try:
            arguments = {"code": code, "cell": cell}
            return await (await calls.request(pool, admit_cell.__name__, arguments)).json()
        except CellUnavailable:
            raise CellUnavailable(f"The directory is unreachable. {pool.reason}") from None

    return bridge.run(ask())


def _fetch_secret(here: Membership, token: str) -> None:
    answer = _present(token, {"name": here.cell, "namespace": here.id})
    secret.replace(here, bytes.fromhex(answer["secret"]), None)
    terms.adopt(answer["term"], answer["directory"])


def _readmit(here: Membership, token: JoinToken, cell: dict[str, Any]) -> dict[str, Any]:
    if not token.is_for_member:
        raise InvalidRequest(f"This store already is the cell {cell['name']} of a namespace.")
    if cell.get("namespace") != here.id or token.cell not in here.cells:
        raise AccessDenied(f"The token is only for the cell {token.cell} of this namespace.")
    token.delete()
    audit.record("system", "namespace.readmit", cell["name"])
    return {"secret": here.secret.hex(), **terms.describe(here)}


def _own_cell(name: str | None, addresses: Sequence[str]) -> dict[str, Any]:
    settings = config()
    if not addresses:
        host = settings.namespace.host or settings.s3.host
        if host in _WILDCARDS:
            raise InvalidArgument("Give the --address at which other cells reach this one.")
        addresses = [f"[{host}]" if ":" in host and "[" not in host else host]
    return {
        "name": _checked_name(settings.s3.region if name is None else name),
        "region": settings.s3.region,
        "addresses": checked_addresses(addresses, settings.cell_port),
    }


def _checked_name(name: str) -> str:
    if not _NAME.fullmatch(name) or name in _RESERVED:
        raise InvalidArgument(
            "A cell's name has 1 to 40 lower-case letters, digits and inner hyphens, and is neither"
            " auto nor none."
        )
    return name


def checked_addresses(given: Sequence[str], default_port: int | None = None) -> list[str]:
    texts = [part.strip() for text in given for part in text.split(",") if part.strip()]
    if not 1 <= len(texts) <= MAX_ADDRESSES:
        raise InvalidArgument(f"A cell has 1 to {MAX_ADDRESSES} addresses.", field="addresses")
    addresses = []
    for text in texts:
        match = _ADDRESS.fullmatch(text.removeprefix("https://").removesuffix("/"))
        port = int(match[2] or default_port or 0) if match else 0
        if match is None or match[1] in _WILDCARDS or not 0 < port < 65536:
            raise InvalidArgument(f"{text[:100]!r} is not HOST:PORT.", field="addresses")
        addresses.append(f"{match[1].lower()}:{port}")
    return list(dict.fromkeys(addresses))


def _unused(name: str, addresses: list[str]) -> list[str]:
    for other in Cell.objects.exclude(name=name):
        if shared := set(addresses) & set(other.addresses):
            raise InvalidArgument(f"{min(shared)} is an address of the cell {other.name}.")
    return addresses


def _parse_token(token: str) -> tuple[list[str], str, str]:
    packed = "".join(token.split()).strip("\"'").removeprefix(_TOKEN_PREFIX)
    try:
        compressed = base64.urlsafe_b64decode(packed + "==")
        content = zlib.decompressobj().decompress(compressed, _MAX_TOKEN_BYTES)
        addresses, authority, code = orjson.loads(content)
        trust.client_context(authority)
        return checked_addresses(addresses), authority, str(code)
    except ValueError, TypeError, AttributeError, OSError, zlib.error:
        raise InvalidArgument("This is not a whole token of `objstore namespace token`.") from None


def _digest(code: str) -> str:
    return hashlib.sha256(code.encode(errors="replace")).hexdigest()


def _require_unjoined() -> None:
    """Also keeps buckets from being created until the transaction ends."""
    statements.changed("SET LOCAL lock_timeout = '10s'")
    statements.changed("LOCK TABLE bucket IN SHARE ROW EXCLUSIVE MODE")
    if (row := Namespace.objects.first()) is not None:
        raise InvalidRequest(f"This store already is the cell {row.cell} of a namespace.")


def _require_empty() -> None:
    _require_unjoined()
    owned = [
        str(relation.related_model._meta.verbose_name_plural)
        for relation in Tenant._meta.get_fields(include_hidden=True)
        if relation.auto_created
        and relation.related_model not in (None, AccountUser, Bucket)
        and relation.related_model._base_manager.exclude(**{relation.field.name: None}).exists()  # type: ignore[union-attr]
    ]
    if Bucket.objects.exists():
        owned.append("buckets")
    if AccountUser.objects.count() > 1:
        owned.append("tenants or users besides the first")
    if owned:
        raise InvalidRequest(
            f"Only an empty store can join, and this one has {', '.join(sorted(owned))}. Use"
            " `objstore import REMOTE` to bring data into a namespace."
        )
