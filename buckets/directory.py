"""Where buckets meet the namespace: its names, and the role of this cell's copy of a bucket."""

from __future__ import annotations

from typing import Protocol, cast
from uuid import UUID

from django.db.models import Exists, OuterRef, QuerySet

from buckets.models import Bucket, BucketDocument, NamespaceEntry
from objstore_core.base.errors import ServiceUnavailable
from objstore_core.django_helpers import interfaces, statements

# The kind of the document that holds the role. A bucket without one is an ordinary, writable home.
ROLE = "cell_role"
# The home during the last step of a move. It serves reads only.
FENCED = "fenced"
# A copy that is still being filled.
INCOMING = "incoming"
# A complete copy that follows its home.
STANDBY = "standby"
# The home before a move, until the new one is verified.
FORMER = "former"
# The home before a failover, until its last changes have reached the new one.
DIVERGED = "diverged"
# Another cell holds the name. This happens only after a directory was lost.
CONFLICT = "conflict"
# It was deleted or has moved away, and came back with a cell that returned or went back in time.
ORPHANED = "orphaned"
COPIES = frozenset({INCOMING, STANDBY, FORMER, DIVERGED, CONFLICT, ORPHANED})

# In SQL, the condition of `at_home` for the bucket `b`.
IS_AT_HOME = f"""NOT EXISTS (SELECT FROM bucket_document r
    WHERE r.bucket_id = b.id AND r.kind = '{ROLE}' AND r.body <> '{FENCED}')"""


class Directory(Protocol):
    """Each method runs in the transaction of the change, and raises to prevent it."""

    def bucket_created(self, bucket: Bucket) -> None: ...

    def bucket_deleting(self, bucket: Bucket) -> None: ...

    def versioning_suspending(self, bucket: Bucket) -> None: ...

    def use_code(self, user_id: UUID, serial: str, code: str) -> int:
        """Check an MFA code at the directory, so that it works once in all cells."""

    def claim_login_code(self, device_id: int, step: int) -> bool: ...

    def document_changing(self, bucket: Bucket, kind: str) -> None: ...

    def require_confirmed(self, name: str) -> None: ...

    def unconfirmed_ids(self) -> list[UUID]: ...


def joined() -> Directory | None:
    """None unless this cell belongs to a namespace."""
    if not statements.one("SELECT EXISTS (SELECT FROM namespace)"):
        return None
    return cast("Directory", interfaces.NAMESPACE_DIRECTORY.load())


def claim_login_code(device_id: int, step: int) -> bool:
    """False if another cell has accepted the authenticator's code of that time step too."""
    return (namespace := joined()) is None or namespace.claim_login_code(device_id, step)


def require_confirmed(*names: str | None) -> None:
    """For jobs: raise if one of the buckets may have failed over while this cell was down."""
    if (namespace := joined()) is not None:
        for name in filter(None, names):
            namespace.require_confirmed(name)


def unconfirmed_ids() -> list[UUID]:
    """The buckets that may have failed over. Their rules and locks here may be outdated."""
    return [] if (namespace := joined()) is None else namespace.unconfirmed_ids()


def listed() -> QuerySet[Bucket] | QuerySet[NamespaceEntry]:
    """All buckets of the namespace, or else those of this store.

    Both models have `id`, `name`, `container_name`, `tenant`, `region` and `created`.
    """
    if joined() is None:
        return Bucket.objects.all()
    return NamespaceEntry.objects.exclude(state=NamespaceEntry.State.CREATING)


def at_home() -> QuerySet[Bucket]:
    """This store's buckets, without the copies of other cells' buckets."""
    copies = BucketDocument.objects.filter(bucket=OuterRef("pk"), kind=ROLE, body__in=COPIES)
    return Bucket.objects.filter(~Exists(copies))


def unavailable(name: str) -> ServiceUnavailable:
    return ServiceUnavailable(f"The bucket {name} is moving to another cell. Try again shortly.")


def waiting(name: str, cell: str) -> ServiceUnavailable:
    return ServiceUnavailable(
        f"The bucket {name} may have failed over while its cell was down, and waits for an answer"
        f" from the cell {cell}."
    )


def without_lease() -> ServiceUnavailable:
    return ServiceUnavailable(
        "This cell is cut off from the others, and the bucket may fail over to its standby. Try"
        " again shortly."
    )


def require_lease(bucket: Bucket) -> None:
    """Commits of objects make the same check in SQL."""
    if bucket.needs_lease and not statements.one("SELECT namespace_may_write(%s)", bucket.id):
        raise without_lease()
