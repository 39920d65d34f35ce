"""Compression at rest: the store's setting, and the outcome for each segment."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("storage_nodes", "0018_newer_rules"),
    ]

    operations = [
        migrations.CreateModel(
            name="Compression",
            fields=[
                (
                    "id",
                    models.SmallIntegerField(
                        default=1, editable=False, primary_key=True, serialize=False
                    ),
                ),
                ("enabled", models.BooleanField()),
            ],
            options={
                "db_table": "compression",
                "verbose_name_plural": "compression",
                "constraints": [
                    models.CheckConstraint(condition=models.Q(id=1), name="compression_one_row")
                ],
            },
        ),
        migrations.AddField(
            model_name="segment",
            name="stored_size",
            field=models.BigIntegerField(
                blank=True,
                help_text="Bytes after compression; empty if it is not compressed",
                null=True,
            ),
        ),
        migrations.AddField(
            model_name="segment",
            name="is_incompressible",
            field=models.BooleanField(
                db_default=False,
                help_text="Compression would save too little, and is not tried again",
            ),
        ),
    ]
