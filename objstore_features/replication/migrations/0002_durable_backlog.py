"""Selections, tombstones, resync requests, and the progress of large transfers and imports."""

import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("buckets", "0005_limits"),
        ("replication", "0001_initial"),
    ]

    operations = [
        migrations.CreateModel(
            name="ImportItem",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("bucket_id", models.UUIDField()),
                ("key", models.TextField(db_collation="C")),
                ("version", models.JSONField(help_text="As the source listed it.")),
                (
                    "known_tags",
                    models.JSONField(blank=True, help_text="Set if it is here already.", null=True),
                ),
                ("size", models.BigIntegerField(help_text="The bytes to copy.")),
                ("attempts", models.IntegerField(default=0)),
                ("retry_at", models.DateTimeField(blank=True, null=True)),
                ("last_error", models.TextField(blank=True, default="")),
            ],
            options={
                "db_table": "import_item",
            },
        ),
        migrations.CreateModel(
            name="Resync",
            fields=[
                (
                    "bucket",
                    models.OneToOneField(
                        on_delete=django.db.models.deletion.CASCADE,
                        primary_key=True,
                        serialize=False,
                        to="buckets.bucket",
                    ),
                ),
                (
                    "token",
                    models.UUIDField(
                        help_text="Changes with each request, which restarts the pass."
                    ),
                ),
                (
                    "backfill",
                    models.JSONField(
                        help_text="The destinations that are to get existing objects."
                    ),
                ),
            ],
            options={
                "db_table": "replication_resync",
            },
        ),
        migrations.CreateModel(
            name="Selection",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("version_id", models.UUIDField()),
            ],
            options={
                "db_table": "replication_selection",
            },
        ),
        migrations.CreateModel(
            name="Tombstone",
            fields=[
                (
                    "id",
                    models.UUIDField(
                        help_text="A digest of bucket, key and identity.",
                        primary_key=True,
                        serialize=False,
                    ),
                ),
                ("bucket_id", models.UUIDField(db_index=True)),
                (
                    "key_digest",
                    models.UUIDField(
                        blank=True, help_text="Set together with `marker`.", null=True
                    ),
                ),
                (
                    "marker",
                    models.JSONField(
                        blank=True,
                        help_text="An expired delete marker's identity, time and ordinal.",
                        null=True,
                    ),
                ),
            ],
            options={
                "db_table": "replication_tombstone",
            },
        ),
        migrations.AddField(
            model_name="import",
            name="comparison",
            field=models.JSONField(
                blank=True,
                help_text="Bucket number, key, buckets left out, and failed listings.",
                null=True,
            ),
        ),
        migrations.AddField(
            model_name="link",
            name="is_tracked",
            field=models.BooleanField(
                db_default=False,
                default=True,
                help_text="False until the versions that an earlier release sent have their selections.",
            ),
        ),
        migrations.AddField(
            model_name="plainreplica",
            name="former_ids",
            field=models.JSONField(
                blank=True, help_text="Its earlier copies, if it was sent again.", null=True
            ),
        ),
        migrations.AddField(
            model_name="transfer",
            name="attempted_at",
            field=models.DateTimeField(
                blank=True,
                help_text="The destination may have had the version since then.",
                null=True,
            ),
        ),
        migrations.AddField(
            model_name="transfer",
            name="etag",
            field=models.TextField(
                blank=True, db_default="", default="", help_text="Of what was sent."
            ),
        ),
        migrations.AddField(
            model_name="transfer",
            name="is_marker",
            field=models.BooleanField(db_default=False, default=False),
        ),
        migrations.AddField(
            model_name="transfer",
            name="part_etags",
            field=models.JSONField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name="transfer",
            name="sent_bytes",
            field=models.BigIntegerField(db_default=0, default=0),
        ),
        migrations.AddField(
            model_name="transfer",
            name="upload_id",
            field=models.TextField(blank=True, db_default="", default=""),
        ),
        migrations.AlterField(
            model_name="transfer",
            name="action",
            field=models.TextField(
                choices=[
                    ("put", "Put"),
                    ("amend", "Amend"),
                    ("delete", "Delete"),
                    ("repair", "Repair"),
                    ("reorder", "Reorder"),
                ]
            ),
        ),
        migrations.AddIndex(
            model_name="plainreplica",
            index=models.Index(fields=["link", "remote_id"], name="replication_plain_remote_id"),
        ),
        migrations.AddIndex(
            model_name="transfer",
            index=models.Index(fields=["link", "key", "id"], name="replication_transfer_key"),
        ),
        migrations.AddIndex(
            model_name="transfer",
            index=models.Index(
                condition=models.Q(("size__gt", 1048576), ("size__lte", 16777216)),
                fields=["link", "id"],
                name="replication_transfer_medium",
            ),
        ),
        migrations.AddIndex(
            model_name="transfer",
            index=models.Index(
                condition=models.Q(("size__gt", 16777216)),
                fields=["link", "id"],
                name="replication_transfer_large",
            ),
        ),
        migrations.AddField(
            model_name="importitem",
            name="run",
            field=models.ForeignKey(
                db_index=False,
                on_delete=django.db.models.deletion.CASCADE,
                related_name="items",
                to="replication.import",
            ),
        ),
        migrations.AddField(
            model_name="selection",
            name="link",
            field=models.ForeignKey(
                db_constraint=False,
                db_index=False,
                on_delete=django.db.models.deletion.DO_NOTHING,
                related_name="+",
                to="replication.link",
            ),
        ),
        migrations.AddIndex(
            model_name="tombstone",
            index=models.Index(
                condition=models.Q(("key_digest__isnull", False)),
                fields=["key_digest"],
                name="replication_tombstone_marker",
            ),
        ),
        migrations.AddIndex(
            model_name="importitem",
            index=models.Index(fields=["run", "bucket_id", "key", "id"], name="import_item_key"),
        ),
        migrations.AddIndex(
            model_name="importitem",
            index=models.Index(
                condition=models.Q(("size__lte", 1048576)),
                fields=["run", "id"],
                name="import_item_small",
            ),
        ),
        migrations.AddIndex(
            model_name="importitem",
            index=models.Index(
                condition=models.Q(("size__gt", 1048576), ("size__lte", 16777216)),
                fields=["run", "id"],
                name="import_item_medium",
            ),
        ),
        migrations.AddIndex(
            model_name="importitem",
            index=models.Index(
                condition=models.Q(("size__gt", 16777216)),
                fields=["run", "id"],
                name="import_item_large",
            ),
        ),
        migrations.AddConstraint(
            model_name="selection",
            constraint=models.UniqueConstraint(
                fields=("version_id", "link"), name="replication_selection_once"
            ),
        ),
    ]
