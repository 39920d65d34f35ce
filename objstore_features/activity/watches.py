"""Watching requests as they happen. A watch lasts for as long as somebody reads it."""

from __future__ import annotations

from datetime import timedelta
from uuid import UUID

from django.db import transaction
from django.db.models.functions import Now

from objstore_core.base.errors import InvalidArgument, SlowDown
from objstore_core.django_helpers import statements
from objstore_features.activity.live import MAX_WATCHES
from objstore_features.activity.models import RequestWatch

LIFETIME = timedelta(seconds=30)
MAX_WATCHES_PER_TENANT = 4
MAX_TERM_LENGTH = 200


@transaction.atomic
def watch(tenant_id: UUID | None, term: str) -> RequestWatch:
    """Start or extend the watch of a tenant's requests, or of all, that have each word of `term`.

    Past a tenant's limit, a new watch replaces the one that was read least recently.
    """
    term = " ".join(term.split())
    if len(term) > MAX_TERM_LENGTH or not term.isprintable():
        raise InvalidArgument(f"A filter is at most {MAX_TERM_LENGTH} printable characters.")
    statements.rows("SELECT pg_advisory_xact_lock(hashtext('objstore watches'))")
    expire()
    own = RequestWatch.objects.filter(tenant_id=tenant_id)
    if own.filter(term=term).update(expires_at=Now() + LIFETIME):
        return own.get(term=term)
    own.filter(pk__in=own.order_by("-expires_at")[MAX_WATCHES_PER_TENANT - 1 :]).delete()
    # The last places are kept for operators.
    limit = MAX_WATCHES if tenant_id is None else MAX_WATCHES - MAX_WATCHES_PER_TENANT
    if RequestWatch.objects.count() >= limit:
        raise SlowDown("Too many live views are open in this store. Try again later.")
    return own.create(tenant_id=tenant_id, term=term, expires_at=Now() + LIFETIME)


def expire() -> None:
    """Delete the watches that nobody reads any more, with their requests."""
    RequestWatch.objects.filter(expires_at__lte=Now()).delete()
