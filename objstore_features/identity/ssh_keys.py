"""The SSH public keys with which users log in to SFTP.

A key's row changes only by being revoked, so an open connection never has an outdated root.
"""

from __future__ import annotations

import base64
import hashlib
from datetime import datetime
from typing import Any

from cryptography.exceptions import UnsupportedAlgorithm
from django.db import IntegrityError, transaction
from django.db.models import Q

from objstore_core.base.config import config
from objstore_core.base.errors import EntityAlreadyExists, InvalidRequest, ValidationError
from objstore_core.base.names import MAX_KEY_BYTES, is_bucket_name
from objstore_core.base.version import (
    SSH_KEYS,
)
from objstore_core.tenants import audit, tokens
from objstore_core.tenants.credentials import MAX_NAME_LENGTH
from objstore_core.tenants.iam import limits
from objstore_core.tenants.models import AccountUser, SshKey
from storage_nodes.cluster import upgrades

CREATE = "ssh_key.create"
PER_USER = 50
MAX_TEXT_LENGTH = 4096
_MIN_RSA_BITS = 2048
_TYPES = (
    "ssh-ed25519", "ssh-rsa", "ecdsa-sha2-nistp256", "ecdsa-sha2-nistp384", "ecdsa-sha2-nistp521",
    "sk-ssh-ed25519@openssh.com", "sk-ecdsa-sha2-nistp256@openssh.com",
)  # fmt: skip


@transaction.atomic
def add(
    actor: str,
    user: AccountUser,
    public_key: str,
    *,
    name: str = "",
    root: str = "",
    expires_at: datetime | None = None,
) -> SshKey:
    """Register the line of a `.pub` file. `root` is `BUCKET` or `BUCKET/FOLDER`."""
    public_key, comment = parse(public_key)
    name, root = name or comment[:MAX_NAME_LENGTH] or fingerprint(public_key), checked_root(root)
    if len(name) > MAX_NAME_LENGTH or not name.isprintable():
        message = f"A key's name is at most {MAX_NAME_LENGTH} printable characters."
        raise ValidationError(message, field="name")
    tokens.check_expiry(expires_at)
    # An earlier release would not copy the key, nor later its revocation.
    if older := upgrades.cells_without(SSH_KEYS):
        raise InvalidRequest(f"Upgrade these cells before you add an SSH key: {', '.join(older)}.")
    count = user.ssh_keys.filter(revoked=False).count()
    limits.check_count("SSH keys of a user", count + 1, PER_USER)
    try:
        key = SshKey.objects.create(
            user=user,
            name=name,
            public_key=public_key,
            fingerprint=fingerprint(public_key),
            root=root,
            expires_at=expires_at,
        )
    except IntegrityError:
        message = f"{user} already has this key, or another with the name {name}."
        raise EntityAlreadyExists(message, field="public_key") from None
    _record(actor, CREATE, key)
    return key


@transaction.atomic
def revoke(actor: str, key: SshKey) -> None:
    """Refuse a key from now on, also on open connections."""
    if SshKey.objects.filter(pk=key.pk, revoked=False).update(revoked=True):
        _record(actor, "ssh_key.revoke", key)
    key.revoked = True


def find(login: str, key_fingerprint: str) -> SshKey | None:
    """The key of `USER@TENANT`, or of the first tenant's `USER`.

    The key alone must not select the user: anybody can register another's public key.
    """
    user, _, tenant = login.rpartition("@")
    is_named = Q(user__name=user, user__tenant__name=tenant)
    is_named |= Q(user__name=login, user__tenant__name=config().cluster.tenant)
    found = SshKey.objects.filter(is_named, fingerprint=key_fingerprint, revoked=False)
    return found[0] if [one.fingerprint for one in found] == [key_fingerprint] else None


def describe(key: SshKey) -> dict[str, Any]:
    """A key's fields, without the long public key."""
    columns = ("id", "name", "login", "fingerprint", "root", "revoked", "expires_at")
    return {name: getattr(key, name) for name in columns}


def parse(text: str) -> tuple[str, str]:
    """The type and data of a public key, and its comment."""
    # Few processes need these.
    from cryptography.hazmat.primitives import serialization  # noqa: PLC0415

    kind, data, comment = (*text.strip().split(maxsplit=2), "", "", "")[:3]
    try:
        if kind not in _TYPES or len(text) > MAX_TEXT_LENGTH or len(text.strip().splitlines()) > 1:
            raise ValueError
        data = base64.b64encode(base64.b64decode(data, validate=True)).decode()
        key = serialization.load_ssh_public_key(f"{kind} {data}".encode())
    except ValueError, NotImplementedError, UnsupportedAlgorithm:
        raise ValidationError(
            "Give one Ed25519, ECDSA or RSA public key, as in an OpenSSH .pub file and without"
            " options. `ssh-keygen -i` converts other formats.",
            field="public_key",
        ) from None
    if kind == "ssh-rsa" and getattr(key, "key_size", 0) < _MIN_RSA_BITS:
        raise ValidationError(f"An RSA key needs {_MIN_RSA_BITS} bits.", field="public_key")
    return f"{kind} {data}", comment


def fingerprint(public_key: str) -> str:
    """As `ssh-keygen -l` shows it."""
    digest = hashlib.sha256(base64.b64decode(public_key.split()[1])).digest()
    return "SHA256:" + base64.b64encode(digest).decode().rstrip("=")


def checked_root(root: str) -> str:
    """The root without outer slashes. Only the empty string means no confinement."""
    bucket, *folders = root.strip("/").split("/")
    if root and not (
        is_bucket_name(bucket)
        and root.isprintable()
        and len(root.encode()) < MAX_KEY_BYTES
        and {"", ".", ".."}.isdisjoint(folders)
    ):
        raise ValidationError("The root must be BUCKET or BUCKET/FOLDER.", field="root")
    return root.strip("/")


def _record(actor: str, action: str, key: SshKey) -> None:
    detail = {"id": str(key.id), "user": str(key.user), "root": key.root}
    audit.record(actor, action, key.fingerprint, tenant_id=key.user.tenant_id, **detail)
