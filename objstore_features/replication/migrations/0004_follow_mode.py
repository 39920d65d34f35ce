"""The mode of an import, and the record of the versions that came from a remote."""

import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("replication", "0003_backlog_triggers"),
    ]

    operations = [
        migrations.AddField(
            model_name="import",
            name="finish_requested",
            field=models.DateTimeField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name="import",
            name="mode",
            field=models.TextField(
                choices=[("copy", "Copy"), ("dry_run", "Dry Run"), ("follow", "Follow")],
                db_default="copy",
                default="copy",
            ),
        ),
        migrations.AddField(
            model_name="import",
            name="state",
            field=models.JSONField(
                db_default={},
                default=dict,
                help_text="A dry run's plan, or the passes of follow mode.",
            ),
        ),
        migrations.CreateModel(
            name="ImportedVersion",
            fields=[
                (
                    "id",
                    models.UUIDField(
                        help_text="The version's id here.", primary_key=True, serialize=False
                    ),
                ),
                ("version_id", models.TextField(blank=True, help_text="Its id at the source.")),
                (
                    "attributes",
                    models.JSONField(
                        blank=True,
                        help_text="Its tags and lock at the source, once it is here.",
                        null=True,
                    ),
                ),
                (
                    "remote",
                    models.ForeignKey(
                        db_constraint=False,
                        on_delete=django.db.models.deletion.CASCADE,
                        to="replication.remote",
                    ),
                ),
            ],
            options={
                "db_table": "import_version",
            },
        ),
    ]
