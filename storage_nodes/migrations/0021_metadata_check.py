"""The result of the last check of the database."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("storage_nodes", "0020_drive_disks")]

    operations = [
        migrations.CreateModel(
            name="MetadataCheck",
            fields=[
                ("single", models.BooleanField(primary_key=True, db_default=True, serialize=False)),
                (
                    "checked",
                    models.DateTimeField(null=True, help_text="When the last whole check began"),
                ),
                ("took_s", models.FloatField(db_default=0.0)),
                (
                    "compared",
                    models.DateTimeField(
                        null=True, help_text="When the rows last matched the journal"
                    ),
                ),
                (
                    "origin",
                    models.TextField(
                        db_default="", help_text="The server and timeline that were checked"
                    ),
                ),
                ("damage", models.TextField(db_default="")),
                (
                    "is_wrong",
                    models.BooleanField(
                        db_default=False, help_text="Requests would get wrong answers"
                    ),
                ),
                (
                    "former_journal",
                    models.JSONField(null=True, help_text="Where the previous lineage ended"),
                ),
            ],
            options={"db_table": "metadata_check"},
        ),
    ]
