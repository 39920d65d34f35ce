"""The addresses for messages about problems, and the warnings that operators have accepted."""

from django.db import migrations, models
from django.db.models.functions import Now


class Migration(migrations.Migration):
    dependencies = [("activity", "0003_explanations_and_watches")]

    operations = [
        migrations.CreateModel(
            name="NotificationAddress",
            fields=[
                ("name", models.TextField(primary_key=True, serialize=False)),
                ("url", models.BinaryField()),
                ("service", models.TextField()),
                ("is_heartbeat", models.BooleanField()),
            ],
            options={
                "db_table": "notification_address",
                "verbose_name_plural": "notification addresses",
            },
        ),
        migrations.CreateModel(
            name="Acknowledgement",
            fields=[
                (
                    "key",
                    models.TextField(
                        help_text="The problem's code and subject.",
                        primary_key=True,
                        serialize=False,
                    ),
                ),
                ("actor", models.TextField()),
                ("at", models.DateTimeField(db_default=Now())),
            ],
            options={"db_table": "acknowledgement"},
        ),
    ]
