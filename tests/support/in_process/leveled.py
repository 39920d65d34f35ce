"""A bucket whose INTELLIGENT_TIERING objects can be aged and moved between levels."""

from datetime import timedelta

from django.db.models import F

from buckets.access_levels import INTELLIGENT_TIERING
from buckets.models import AccessLevel, BucketDocument
from objects.models import AccessSummary, ObjectAccess, Version
from objects.read_tracker import ReadTracker
from objects.services.tiers import control
from objects.services.tiers.access import levels
from objstore_core.base.io import bridge
from tests.support.in_process.tiered import CONTENT, Tiered, finish
from tests.support.work import perform
from workers.handlers.tiers.access_scan import access_scan
from workers.handlers.tiers.promote import promote

BODY = CONTENT[: 128 << 10]


class Leveled(Tiered):
    def map(self, level, **settings):
        levels.put(level, actor="test", **settings)

    def map_all(self):
        self.map("frequent", storage_policy="rep-3")
        self.map("infrequent", storage_policy="ec-4-2")
        for level in ("archive_instant", "archive", "deep_archive"):
            self.map(level, tier=self.cold)

    def archive_rule(self, **rule):
        rules = {"rules": [{"id": "a", "archive_days": 100, **rule}]}
        self.api.put(f"buckets/{self.bucket}/intelligent-tiering", rules, expect=200)

    def add(self, *keys, content=BODY):
        for key in keys:
            self.put(key, INTELLIGENT_TIERING, content)

    def flush(self):
        bridge.run(self.api.site.store.reads.flush())

    def wait_days(self, days):
        """As if this many days passed, with a scan before them."""
        self.flush()
        perform(access_scan)
        ObjectAccess.objects.update(last_read=F("last_read") - timedelta(days))
        AccessSummary.objects.update(promoted_on=None)
        self.api.site.store.reads = ReadTracker(self.api.site.store.lanes)

    def settle(self):
        self.flush()
        perform(promote)
        perform(access_scan)
        finish("transition")

    def age(self, days):
        self.wait_days(days)
        self.settle()

    def levels(self):
        return [(one.tiering or {}).get("level", "frequent") for one in self.versions.all()]

    def forget(self):
        self.flush()
        Version.objects.filter(storage_class=INTELLIGENT_TIERING).update(storage_class="STANDARD")
        BucketDocument.objects.filter(bucket__name=self.bucket).delete()
        self.versions.update(storage_class="STANDARD")
        super().forget()
        for model in (AccessLevel, AccessSummary, ObjectAccess):
            model.objects.all().delete()
        control.remove(self.warm, actor="test")
        control.remove(self.cold, actor="test")
