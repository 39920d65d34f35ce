"""Inventory configurations, and the outcome of their last runs."""

from __future__ import annotations

from django.db import models

from buckets.models import Bucket
from objstore_core.base.names import new_id
from objstore_features.inventory.configuration import Report


class InventoryReport(models.Model):
    """A changed configuration is a new row, so a run never mixes two."""

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    # Without a constraint, because hosts of an earlier release delete buckets too.
    bucket = models.ForeignKey(
        Bucket, on_delete=models.CASCADE, db_constraint=False, db_index=False, related_name="+"
    )
    name = models.TextField(db_collation="C")
    settings = models.JSONField()
    destination_tenant_id = models.UUIDField(
        help_text="Reports never go to another tenant that later takes the destination's name"
    )
    last_started = models.DateTimeField(null=True, help_text="Of the last complete report")
    last_manifest = models.TextField(db_default="", help_text="Its key in the destination")
    last_rows = models.BigIntegerField(null=True)
    last_error = models.TextField(db_default="", help_text="Why the next one is waiting")

    class Meta:
        db_table = "inventory_report"
        constraints = [
            models.UniqueConstraint(fields=["bucket", "name"], name="inventory_report_name")
        ]

    def __str__(self) -> str:
        return self.name

    @property
    def report(self) -> Report:
        return Report.from_json(self.settings)
