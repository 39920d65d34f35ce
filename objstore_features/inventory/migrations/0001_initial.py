"""The configurations of inventory reports."""

import django.db.models.deletion
from django.db import migrations, models

import objstore_core.base.names


class Migration(migrations.Migration):
    initial = True

    dependencies = [
        ("buckets", "0008_swift_containers"),
    ]

    operations = [
        migrations.CreateModel(
            name="InventoryReport",
            fields=[
                (
                    "id",
                    models.UUIDField(
                        default=objstore_core.base.names.new_id,
                        editable=False,
                        primary_key=True,
                        serialize=False,
                    ),
                ),
                ("name", models.TextField(db_collation="C")),
                ("settings", models.JSONField()),
                (
                    "destination_tenant_id",
                    models.UUIDField(
                        help_text="Reports never go to another tenant that later takes the destination's name"
                    ),
                ),
                (
                    "last_started",
                    models.DateTimeField(help_text="Of the last complete report", null=True),
                ),
                (
                    "last_manifest",
                    models.TextField(db_default="", help_text="Its key in the destination"),
                ),
                ("last_rows", models.BigIntegerField(null=True)),
                (
                    "last_error",
                    models.TextField(db_default="", help_text="Why the next one is waiting"),
                ),
                (
                    "bucket",
                    models.ForeignKey(
                        db_constraint=False,
                        db_index=False,
                        on_delete=django.db.models.deletion.CASCADE,
                        related_name="+",
                        to="buckets.bucket",
                    ),
                ),
            ],
            options={
                "db_table": "inventory_report",
                "constraints": [
                    models.UniqueConstraint(fields=("bucket", "name"), name="inventory_report_name")
                ],
            },
        ),
    ]
