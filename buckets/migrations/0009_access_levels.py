"""The access levels of INTELLIGENT_TIERING."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("buckets", "0008_swift_containers"),
    ]

    operations = [
        migrations.CreateModel(
            name="AccessLevel",
            fields=[
                ("name", models.TextField(primary_key=True, serialize=False)),
                (
                    "days",
                    models.IntegerField(
                        help_text="Unread days after which objects move here.", null=True
                    ),
                ),
                ("storage_policy", models.TextField(blank=True, db_default="")),
                ("drive_group", models.TextField(blank=True, db_default="")),
                (
                    "tier",
                    models.TextField(
                        blank=True, db_default="", help_text="A remote storage class."
                    ),
                ),
            ],
            options={
                "db_table": "access_level",
            },
        ),
    ]
