"""An Iceberg catalog reaches a replica after its files, and before the deletes that follow it."""

from __future__ import annotations

from collections.abc import Sequence

from django.db.models import Q

from buckets.configuration.iceberg import CATALOG_PREFIX
from buckets.values import BucketView
from objects.services import table_guard
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import REPLICATION_CATCH_UP, REPLICATION_VERIFY
from objstore_core.jobs.models import FAILED, LEASED, Job
from objstore_features.replication.models import Link, Resync, Transfer
from objstore_features.replication.sending.compare import REPAIR_MODES
from objstore_features.replication.transfers.backlog import FAILED_AFTER

_START = f"{CATALOG_PREFIX}catalog-"
_OF_LINK = "FROM replication_transfer {0} WHERE {0}.link_id = %(link)s"
_IS_CATALOG = f"({{0}}.key > '{_START}' AND {{0}}.key < '{_START}:')"
_IS_PUT = "({0}.action NOT IN ('amend', 'delete') AND NOT {0}.is_marker)"
_CATALOGS = f"{_OF_LINK} AND {_IS_CATALOG} AND {_IS_PUT}".format("c")
# An object that keeps failing holds the catalog back only if a table may need it.
_FILES = f"""{_OF_LINK} AND NOT {_IS_CATALOG} AND {_IS_PUT}
    AND (NOT EXISTS (SELECT {_OF_LINK.format("e")} AND e.key = f.key
                        AND e.attempts >= {FAILED_AFTER} OFFSET 0)
         OR f.key ^@ ANY (%(locations)s::text[]))""".format("f")
# Existing objects are queued by key, so the ids of their versions tell which came first.
_EARLY_CATALOGS = f"""
    SELECT c.id {_CATALOGS} AND (%(is_incomplete)s
        OR c.id > (SELECT f.id {_FILES} ORDER BY f.id LIMIT 1)
        OR c.version_id > (SELECT f.version_id {_FILES} ORDER BY f.version_id LIMIT 1))
"""
# A delete does not wait if a file is queued behind it, for which a catalog may be waiting.
_EARLY_DELETES = f"""
    SELECT d.id {_OF_LINK.format("d")} AND (d.action = 'delete' OR d.is_marker)
       AND d.id > (SELECT min(id) FROM (SELECT c.id {_CATALOGS} OFFSET 0) catalogs)
       AND ({_IS_CATALOG.format("d")} OR NOT EXISTS (
           SELECT {_OF_LINK.format("f")} AND f.key = d.key AND f.id > d.id
              AND {_IS_PUT.format("f")} OFFSET 0))
"""
# All at once, or a long run of waiting transfers could keep the sender from the files behind it.
_HOLD = """
    UPDATE replication_transfer SET retry_at = now() + interval '10 s' WHERE id = ANY (ARRAY(
        SELECT id FROM replication_transfer
         WHERE id = ANY (ARRAY({})) AND (retry_at > now()) IS NOT TRUE FOR UPDATE SKIP LOCKED))
    RETURNING id
"""
_RELEASE = """
    UPDATE replication_transfer SET retry_at = NULL WHERE id = ANY (ARRAY(
        SELECT id FROM replication_transfer WHERE id = ANY (%s) FOR UPDATE SKIP LOCKED))
"""


class CatalogOrder:
    """Postpones the transfers of one link that would come too early."""

    def __init__(self, link: Link) -> None:
        self._link = link
        self._locations: list[str] = []
        self._held: set[int] = set()
        # Whether a transfer has finished since the last release.
        self.has_progress = False

    def prepare(self, keys: Sequence[str]) -> None:
        """Call it before `hold`, outside its transaction, because it may read the catalog."""
        if any(key.startswith(_START) for key in keys):
            guard = table_guard.for_job(BucketView.of(self._link.bucket))
            # A catalog that has been turned off for a switch to the replica still has its tables.
            self._locations = list(guard.locations) or [""]

    def hold(self, bucket: BucketView, transfers: Sequence[Transfer]) -> bool:
        """Returns whether any of these, whose keys are locked, is no longer due."""
        link, rows = self._link.id, []
        if any(one.key.startswith(_START) for one in transfers):
            values = {"locations": self._locations, "is_incomplete": self._is_incomplete()}
            rows += statements.rows(_HOLD.format(_EARLY_CATALOGS), link=link, **values)
        has_catalog = bucket.plan.is_warehouse or self._locations
        if has_catalog and any(one.is_marker or one.action == "delete" for one in transfers):
            rows += statements.rows(_HOLD.format(_EARLY_DELETES), link=link)
        held = {number for (number,) in rows}
        self._held |= held
        return any(one.id in held for one in transfers)

    def release(self) -> bool:
        """Make the postponed transfers due again if they may be free. Returns whether it did."""
        if not (self._held and self.has_progress):
            return False
        statements.changed(_RELEASE, list(self._held))
        self._held, self.has_progress = set(), False
        return True

    def _is_incomplete(self) -> bool:
        """Whether a pass over the bucket may still find files that the destination lacks."""
        link = self._link
        passes = Q(family=REPLICATION_CATCH_UP.name, subject=str(link.id))
        passes &= Q(state=LEASED) | Q(cursor__0__isnull=False)
        for mode in REPAIR_MODES:
            passes |= Q(family=REPLICATION_VERIFY.name, subject__startswith=f"{link.id}:{mode}")
        return (
            Resync.objects.filter(bucket_id=link.bucket_id).exists()
            or Job.objects.filter(passes).exclude(state=FAILED).exists()
        )
