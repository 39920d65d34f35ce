"""Buckets that an automatic merge has closed until an operator has reviewed a conflict.

The mark is a bucket document, so it is journaled and raises the bucket's revision.
"""

from __future__ import annotations

import json
import shlex
from collections.abc import Iterable
from typing import Any

from django.db import transaction
from django.db.models import QuerySet

from buckets import control, directory
from buckets.models import BucketDocument
from objstore_core.base.errors import InvalidRequest
from objstore_core.base.notices import Notice
from objstore_core.base.version import CONFLICT
from objstore_core.django_helpers import statements
from objstore_core.tenants import audit
from objstore_core.tenants.iam.models import IamGroup, IamRole
from objstore_core.tenants.models import AccountUser

# The inline policy that denies everything to a user, group or role whose rights are in conflict.
BLOCKING_POLICY = "objstore-merge-conflict"
_MAX_SHOWN = 5


def current() -> list[Notice]:
    """One notice for each closed bucket or tenant."""
    marks = BucketDocument.objects.filter(kind=CONFLICT, bucket__in=directory.at_home())
    blocked = [(one.tenant.name, one.KIND, one.name) for rows in _blocked() for one in rows]
    return describe(marks.values_list("bucket__name", "bucket__tenant__name", "body"), blocked)


def describe(
    marks: Iterable[tuple[str, str, str]], blocked: Iterable[tuple[str, str, str]] = ()
) -> list[Notice]:
    """The notices for these marks, each given as bucket name, tenant name and document.

    `blocked` has the tenant, kind and name of each identity with `BLOCKING_POLICY`.
    """
    grouped: dict[tuple[bool, str], dict[str, None]] = {}
    for bucket, tenant, body in sorted(marks):
        mark = json.loads(body)
        subject = (True, tenant) if mark["whole_tenant"] else (False, bucket)
        grouped.setdefault(subject, {}).update(dict.fromkeys(mark["conflicts"]))
    for tenant, kind, name in sorted(blocked):
        text = f"The {kind} {name} is denied everything, because its rights are in conflict."
        grouped.setdefault((True, tenant), {})[text] = None
    return [_notice(*subject, list(texts)) for subject, texts in grouped.items()]


@transaction.atomic
def reopen(name: str, *, is_tenant: bool, actor: str) -> list[str]:
    """Reopen a bucket, or all buckets and identities of a tenant. Returns their names."""
    named = {"tenant__name" if is_tenant else "name": name}
    closed = list(directory.at_home().filter(documents__kind=CONFLICT, **named).order_by("name"))
    identities = _unblock(name, actor) if is_tenant else []
    if not closed and not identities:
        raise InvalidRequest(
            f"No {'tenant' if is_tenant else 'bucket'} named {name} is closed by a conflict."
            " `objstore status` lists those that are."
        )
    for bucket in closed:
        control.delete_document(bucket.id, CONFLICT, actor=actor)
    return [bucket.name for bucket in closed] + identities


def _blocked() -> list[QuerySet[Any]]:
    if statements.one("SELECT true FROM namespace WHERE cell <> directory"):
        return []  # only the directory cell changes identities
    return [
        model.objects.filter(inline_policies__has_key=BLOCKING_POLICY).select_related("tenant")
        for model in (AccountUser, IamGroup, IamRole)
    ]


def _unblock(tenant: str, actor: str) -> list[str]:
    names = []
    for rows in _blocked():
        for one in rows.filter(tenant__name=tenant).select_for_update(of=["self"]):
            del one.inline_policies[BLOCKING_POLICY]
            one.save(update_fields=["inline_policies"])
            audit.record(actor, f"{one.KIND}.reopen", one.name, tenant_id=one.tenant_id)
            names.append(f"{one.KIND} {one.name}")
    return names


def _notice(is_tenant: bool, name: str, texts: list[str]) -> Notice:
    subject = f"The buckets of the tenant {name} are" if is_tenant else f"The bucket {name} is"
    more = " The audit log lists more." if len(texts) > _MAX_SHOWN else ""
    option = "--reopen-tenant" if is_tenant else "--reopen"
    return Notice(
        f"{subject} closed by a conflict. {' '.join(texts[:_MAX_SHOWN])}{more}",
        f"Review that, and run `objstore reconcile {option} {shlex.quote(name)}`.",
        is_critical=True,
    )
