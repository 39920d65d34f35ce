"""The journaled copy of the delivery queue, and the pause of a target's retries."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("events", "0001_initial"),
    ]

    operations = [
        migrations.CreateModel(
            name="Checkpoint",
            fields=[
                ("id", models.IntegerField(primary_key=True, serialize=False)),
                ("xid", models.BigIntegerField()),
                ("change_id", models.BigIntegerField()),
                (
                    "complete_until",
                    models.DateTimeField(help_text="No later change is older than this."),
                ),
                ("checked", models.DateTimeField(null=True)),
            ],
            options={
                "db_table": "event_checkpoint",
            },
        ),
        migrations.CreateModel(
            name="SavedDelivery",
            fields=[
                ("id", models.BigIntegerField(primary_key=True, serialize=False)),
                ("target_id", models.UUIDField()),
                ("bucket", models.TextField()),
                ("key", models.TextField()),
                ("record", models.JSONField()),
                ("dead", models.BooleanField()),
                ("since", models.DateTimeField()),
                ("last_error", models.TextField(blank=True)),
            ],
            options={
                "verbose_name_plural": "saved deliveries",
                "db_table": "event_saved",
            },
        ),
        migrations.AddField(
            model_name="eventtarget",
            name="retries_after",
            field=models.DateTimeField(help_text="Set when many retries have failed.", null=True),
        ),
    ]
