"""The tiering state of versions, and their remote copies."""

from pathlib import Path

import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models

import objstore_core.base.names

FUNCTIONS = Path(__file__).parent.parent / "sql" / "tiers.sql"
TRIGGER = """
CREATE TRIGGER release_remote_copy AFTER DELETE OR UPDATE OF tiering ON version FOR EACH ROW
    WHEN (OLD.tiering IS NOT NULL) EXECUTE FUNCTION release_remote_copy()
"""


class Migration(migrations.Migration):
    dependencies = [
        ("buckets", "0004_tiers"),
        ("objects", "0006_upload_bucket_index"),
    ]

    operations = [
        migrations.AddField(
            model_name="version",
            name="tiering",
            field=models.JSONField(help_text="Queued move, remote copy and restore.", null=True),
        ),
        migrations.CreateModel(
            name="RemoteCopy",
            fields=[
                (
                    "id",
                    models.UUIDField(
                        default=objstore_core.base.names.new_id, primary_key=True, serialize=False
                    ),
                ),
                ("version_id", models.UUIDField()),
                ("size", models.BigIntegerField()),
                ("chunk_bytes", models.IntegerField()),
                ("chunks", models.IntegerField(default=0, help_text="How many blobs may exist.")),
                (
                    "state",
                    models.TextField(
                        choices=[
                            ("writing", "Writing"),
                            ("live", "Live"),
                            ("released", "Released"),
                        ],
                        default="writing",
                    ),
                ),
                (
                    "changed",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now()),
                ),
                (
                    "tier",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="buckets.storageclass",
                    ),
                ),
            ],
            options={
                "verbose_name_plural": "remote copies",
                "db_table": "remote_copy",
                "indexes": [
                    models.Index(
                        condition=models.Q(("state", "live"), _negated=True),
                        fields=["state", "id"],
                        name="remote_copy_unused",
                    )
                ],
            },
        ),
        migrations.RunSQL(FUNCTIONS.read_text(), migrations.RunSQL.noop),
        migrations.RunSQL(TRIGGER, "DROP TRIGGER release_remote_copy ON version"),
    ]
