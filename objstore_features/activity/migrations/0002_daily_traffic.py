"""Requests and bytes by day."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("activity", "0001_initial"),
    ]

    operations = [
        migrations.CreateModel(
            name="DailyTraffic",
            fields=[
                ("id", models.BigAutoField(primary_key=True, serialize=False)),
                ("day", models.DateField()),
                ("tenant_id", models.UUIDField()),
                (
                    "bucket",
                    models.TextField(
                        db_collation="C", help_text="Empty for the tenant's other requests."
                    ),
                ),
                ("requests", models.BigIntegerField()),
                ("bytes_in", models.BigIntegerField()),
                ("bytes_out", models.BigIntegerField()),
                (
                    "journaled_requests",
                    models.BigIntegerField(
                        db_default=0,
                        help_text="The counts are copied to the journal only when this changes.",
                    ),
                ),
            ],
            options={
                "verbose_name_plural": "daily traffic",
                "db_table": "daily_traffic",
                "indexes": [models.Index(fields=["day"], name="daily_traffic_day")],
                "constraints": [
                    models.UniqueConstraint(
                        fields=("tenant_id", "day", "bucket"), name="daily_traffic_key"
                    )
                ],
            },
        ),
    ]
