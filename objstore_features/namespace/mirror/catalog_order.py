"""An Iceberg catalog must reach a copy after its files, and before the former one's are deleted."""

from __future__ import annotations

from collections.abc import Iterator

from django.db.models import Min, Q, QuerySet

from buckets.configuration.iceberg import CATALOG_PREFIX, IcebergCatalog
from objstore_core.django_helpers import statements
from objstore_features.namespace.models import Mirror, PendingItem

_IS_CATALOG = Q(key__startswith=CATALOG_PREFIX)
_IS_DELETE = Q(kind=PendingItem.VERSION, size=0)  # or an empty object, which can wait as well
_HAS_DOCUMENT = "SELECT 1 FROM bucket_document WHERE bucket_id = %s AND kind = %s"


def is_catalog(item: PendingItem) -> bool:
    return item.key.startswith(CATALOG_PREFIX)


def may_wait(mirror: Mirror, items: list[PendingItem]) -> bool:
    """Whether `held_back` can concern these items: a catalog, or deletes in a warehouse."""
    if any(map(is_catalog, items)):
        return True
    has_deletes = any(item.kind == PendingItem.VERSION and not item.size for item in items)
    return has_deletes and bool(
        statements.rows(_HAS_DOCUMENT, mirror.bucket_id, IcebergCatalog.KIND)
    )


def held_back(mirror: Mirror) -> Q:
    """The items that wait for a comparison to find all files, or for a file that has failed."""
    comparing = Mirror.objects.filter(pk=mirror.pk, scan__has_key="key")
    if comparing.exclude(state=Mirror.State.VERIFYING).exists():
        return _IS_CATALOG | _IS_DELETE
    versions = PendingItem.objects.filter(mirror=mirror, kind=PendingItem.VERSION)
    failed = versions.exclude(last_error="").aggregate(first=Min("id"))["first"]
    first = None if failed is None else _first_catalog(mirror, Q(id__gte=failed))
    if first is None:
        return Q(pk__in=())
    return Q(id__gt=failed, id__gte=first) & (_IS_CATALOG | _IS_DELETE)


def rounds(mirror: Mirror, batch: list[PendingItem]) -> Iterator[list[PendingItem]]:
    """The parts of a batch, each of which must have been sent before the next is asked for."""
    catalogs = [item for item in batch if is_catalog(item)]
    if not catalogs:
        yield batch
        return
    others = [item for item in batch if not is_catalog(item)]
    # Items without bytes include the deletes of files that only the former catalog needs.
    later = [item for item in others if item.id > catalogs[0].id and not item.size]
    yield [item for item in others if item not in later]
    unsent = _files(mirror).exclude(id__in=[item.id for item in later])
    first = unsent.aggregate(first=Min("id"))["first"]
    yield [item for item in catalogs if first is None or item.id < first]
    waiting = _first_catalog(mirror, Q(id__in=[item.id for item in catalogs]))
    yield [item for item in later if waiting is None or item.id < waiting]


def _first_catalog(mirror: Mirror, among: Q) -> int | None:
    pending = PendingItem.objects.filter(_IS_CATALOG, among, mirror=mirror)
    first: int | None = pending.aggregate(first=Min("id"))["first"]
    return first


def _files(mirror: Mirror) -> QuerySet[PendingItem]:
    return PendingItem.objects.filter(mirror=mirror, kind=PendingItem.VERSION).exclude(_IS_CATALOG)
