"""Buckets that an automatic merge has closed until an operator has reviewed a conflict.

The mark is a bucket document, so it is journaled and raises the bucket's revision.
"""

from __future__ import annotations

import json
import shlex
from collections.abc import Iterable

from django.db import transaction

from buckets import control, directory
from buckets.models import BucketDocument
from objstore_core.base.errors import InvalidRequest
from objstore_core.base.notices import Notice
from objstore_core.base.version import CONFLICT

_MAX_SHOWN = 5


def current() -> list[Notice]:
    """One notice for each closed bucket or tenant."""
    marks = BucketDocument.objects.filter(kind=CONFLICT, bucket__in=directory.at_home())
    return describe(marks.values_list("bucket__name", "bucket__tenant__name", "body"))


def describe(marks: Iterable[tuple[str, str, str]]) -> list[Notice]:
    """The notices for these marks, each given as bucket name, tenant name and document."""
    grouped: dict[tuple[bool, str], dict[str, None]] = {}
    for bucket, tenant, body in sorted(marks):
        mark = json.loads(body)
        subject = (True, tenant) if mark["whole_tenant"] else (False, bucket)
        grouped.setdefault(subject, {}).update(dict.fromkeys(mark["conflicts"]))
    return [_notice(*subject, list(texts)) for subject, texts in grouped.items()]


@transaction.atomic
def reopen(name: str, *, is_tenant: bool, actor: str) -> list[str]:
    """Reopen a bucket, or all buckets of a tenant. Returns their names."""
    named = {"tenant__name" if is_tenant else "name": name}
    closed = list(directory.at_home().filter(documents__kind=CONFLICT, **named).order_by("name"))
    if not closed:
        raise InvalidRequest(
            f"No {'tenant' if is_tenant else 'bucket'} named {name} is closed by a conflict."
            " `objstore status` lists those that are."
        )
    for bucket in closed:
        control.delete_document(bucket.id, CONFLICT, actor=actor)
    return [bucket.name for bucket in closed]


def _notice(is_tenant: bool, name: str, texts: list[str]) -> Notice:
    subject = f"The buckets of the tenant {name} are" if is_tenant else f"The bucket {name} is"
    more = " The audit log lists more." if len(texts) > _MAX_SHOWN else ""
    option = "--reopen-tenant" if is_tenant else "--reopen"
    return Notice(
        f"{subject} closed by a conflict. {' '.join(texts[:_MAX_SHOWN])}{more}",
        f"Review that, and run `objstore reconcile {option} {shlex.quote(name)}`.",
        is_critical=True,
    )
