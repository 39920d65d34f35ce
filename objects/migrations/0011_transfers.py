"""Resumable transfers, and the lock and scrub state of remote copies."""

import django.db.models.functions.comparison
import django.db.models.functions.datetime
from django.db import migrations, models

import objstore_core.base.names

# `migrate` replaces the function with that of sql/remote_copies.sql in the same transaction.
TRIGGER = """
CREATE OR REPLACE FUNCTION track_remote_lock() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NULL; END $$;
CREATE TRIGGER track_remote_lock AFTER UPDATE OF lock_until, lock_hold ON version FOR EACH ROW
    WHEN (NEW.tiering ? 'copy') EXECUTE FUNCTION track_remote_lock()
"""


class Migration(migrations.Migration):
    dependencies = [
        ("buckets", "0006_immutable_tiers"),
        ("objects", "0010_quotas"),
    ]

    operations = [
        migrations.CreateModel(
            name="Transfer",
            fields=[
                (
                    "id",
                    models.UUIDField(
                        default=objstore_core.base.names.new_id, primary_key=True, serialize=False
                    ),
                ),
                ("job", models.TextField(help_text="transition, restore or reencode")),
                ("version_id", models.UUIDField()),
                ("bucket", models.TextField()),
                ("key", models.TextField()),
                ("size", models.BigIntegerField()),
                (
                    "plan",
                    models.TextField(
                        blank=True, help_text="Which bytes go where. Progress holds for it."
                    ),
                ),
                ("done_bytes", models.BigIntegerField(default=0)),
                (
                    "step_bytes",
                    models.BigIntegerField(default=0, help_text="How much the next step fetches."),
                ),
                (
                    "copy_id",
                    models.UUIDField(help_text="The remote copy that is being written.", null=True),
                ),
                ("attempts", models.IntegerField(default=0)),
                ("error", models.TextField(blank=True)),
                ("retry_at", models.DateTimeField(null=True)),
                (
                    "changed",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now()),
                ),
            ],
            options={
                "db_table": "tier_transfer",
            },
        ),
        migrations.AddField(
            model_name="remotecopy",
            name="checked",
            field=models.DateTimeField(
                help_text="When it was last verified, or last failed to be deleted.", null=True
            ),
        ),
        migrations.AddField(
            model_name="remotecopy",
            name="local_copy",
            field=models.TextField(
                blank=True,
                choices=[
                    ("", "Unknown"),
                    ("none", "None"),
                    ("kept", "Kept"),
                    ("restored", "Restored"),
                    ("moving", "Moving"),
                    ("fetching", "Fetching"),
                    ("empty", "Empty"),
                ],
                db_default="",
            ),
        ),
        migrations.AddField(
            model_name="remotecopy",
            name="locked_until",
            field=models.DateTimeField(help_text="The year 9999 for a legal hold.", null=True),
        ),
        migrations.AddField(
            model_name="remotecopy",
            name="problem",
            field=models.TextField(blank=True, db_default="", help_text="What was wrong then."),
        ),
        migrations.AddIndex(
            model_name="remotecopy",
            index=models.Index(
                condition=models.Q(("state", "live")),
                fields=["tier", "local_copy", "locked_until"],
                name="remote_copy_local",
            ),
        ),
        migrations.AddIndex(
            model_name="remotecopy",
            index=models.Index(
                models.F("tier"),
                django.db.models.functions.comparison.Coalesce("checked", "changed"),
                condition=models.Q(("state", "live")),
                name="remote_copy_checked",
            ),
        ),
        migrations.AddIndex(
            model_name="remotecopy",
            index=models.Index(
                condition=models.Q(("problem", ""), _negated=True),
                fields=["tier"],
                name="remote_copy_problem",
            ),
        ),
        migrations.AddConstraint(
            model_name="transfer",
            constraint=models.UniqueConstraint(
                fields=("version_id", "job"), name="tier_transfer_version"
            ),
        ),
        # Last, so that `version` is not locked while the indexes are built.
        migrations.RunSQL(TRIGGER, "DROP TRIGGER track_remote_lock ON version"),
    ]
