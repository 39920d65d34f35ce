"""The histories that the database contains, and how its drives compare with them."""

import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("storage_nodes", "0016_group_reservation"),
    ]

    operations = [
        migrations.CreateModel(
            name="DatabaseHistory",
            fields=[
                ("id", models.UUIDField(primary_key=True, serialize=False)),
                (
                    "number",
                    models.BigIntegerField(help_text="Ascends from each history to its successor"),
                ),
                (
                    "cause",
                    models.TextField(help_text="start, rebuild, restore, standby or reconcile"),
                ),
                ("server", models.TextField()),
                ("is_current", models.BooleanField()),
                (
                    "position",
                    models.BigIntegerField(
                        help_text="The transaction up to which this database accounts for the history"
                    ),
                ),
                ("first_change", models.BigIntegerField()),
                (
                    "lineage",
                    models.UUIDField(help_text="The journal's lineage when it began", null=True),
                ),
                (
                    "began",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now()),
                ),
            ],
            options={
                "verbose_name_plural": "database histories",
                "db_table": "database_history",
            },
        ),
        migrations.CreateModel(
            name="DivergedRow",
            fields=[
                ("id", models.BigAutoField(primary_key=True, serialize=False)),
                ("history", models.UUIDField(help_text="The history that the recovery began")),
                ("table_name", models.TextField()),
                ("key", models.JSONField()),
                ("operation", models.TextField()),
                (
                    "digests",
                    models.JSONField(help_text="Details that depend on the operation", null=True),
                ),
            ],
            options={
                "db_table": "diverged_row",
            },
        ),
        migrations.CreateModel(
            name="DriveCoverage",
            fields=[
                (
                    "drive",
                    models.OneToOneField(
                        db_constraint=False,
                        on_delete=django.db.models.deletion.CASCADE,
                        primary_key=True,
                        serialize=False,
                        to="storage_nodes.drive",
                    ),
                ),
                (
                    "state",
                    models.TextField(
                        choices=[
                            ("covered", "Covered"),
                            ("ahead", "Ahead"),
                            ("unverified", "Unverified"),
                        ]
                    ),
                ),
                (
                    "history",
                    models.UUIDField(
                        help_text="The history that last compared the drive", null=True
                    ),
                ),
                (
                    "lineage",
                    models.UUIDField(
                        help_text="The journal in the mark of a drive that is ahead", null=True
                    ),
                ),
                (
                    "journal_number",
                    models.BigIntegerField(
                        help_text="The last journal file known to the recovery that missed the drive",
                        null=True,
                    ),
                ),
            ],
            options={
                "db_table": "drive_coverage",
            },
        ),
    ]
