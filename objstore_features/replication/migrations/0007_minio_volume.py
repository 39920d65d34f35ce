"""The volume of MinIO that a store was started on."""

import django.db.models.functions.datetime
from django.db import migrations, models

import objstore_core.base.names


class Migration(migrations.Migration):
    dependencies = [
        ("replication", "0006_destination_history"),
    ]

    operations = [
        migrations.CreateModel(
            name="MinioVolume",
            fields=[
                (
                    "id",
                    models.UUIDField(
                        help_text="MinIO's deployment id.", primary_key=True, serialize=False
                    ),
                ),
                ("state", models.TextField()),
                ("drive_count", models.IntegerField()),
                (
                    "paths",
                    models.JSONField(
                        default=list, help_text="The drives that the last start found."
                    ),
                ),
                (
                    "problem",
                    models.TextField(blank=True, help_text="Why that start could not open them."),
                ),
                ("activity", models.JSONField(help_text="When MinIO last used each drive.")),
                (
                    "damaged",
                    models.JSONField(
                        default=list, help_text="The first keys whose reads have failed."
                    ),
                ),
                ("totals", models.JSONField(default=dict)),
                ("report", models.JSONField(default=dict, help_text="What the switch left out.")),
                (
                    "kept",
                    models.JSONField(default=dict, help_text="The keys that the conversion left."),
                ),
                (
                    "position",
                    models.JSONField(help_text="The last bucket and key done, in hex.", null=True),
                ),
                ("converted_bytes", models.BigIntegerField(default=0)),
                (
                    "created",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now()),
                ),
            ],
            options={
                "verbose_name": "MinIO volume",
                "db_table": "minio_volume",
            },
        ),
        migrations.CreateModel(
            name="MinioRelease",
            fields=[
                (
                    "id",
                    models.UUIDField(
                        default=objstore_core.base.names.new_id, primary_key=True, serialize=False
                    ),
                ),
                ("path", models.TextField(db_collation="C")),
                (
                    "label",
                    models.TextField(
                        blank=True, help_text="Empty once the key's files are being deleted."
                    ),
                ),
                ("holder", models.UUIDField(help_text="The version that has the copy.", null=True)),
            ],
            options={
                "verbose_name": "released MinIO version",
                "db_table": "minio_release",
                "indexes": [
                    models.Index(fields=["path"], name="minio_release_path"),
                    models.Index(
                        condition=models.Q(("label", "")), fields=["id"], name="minio_release_begun"
                    ),
                ],
            },
        ),
    ]
