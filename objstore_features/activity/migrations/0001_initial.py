"""The history of traffic, failed requests and capacity."""

import django.contrib.postgres.fields
from django.db import migrations, models


class Migration(migrations.Migration):
    initial = True

    dependencies = []

    operations = [
        migrations.CreateModel(
            name="CapacitySample",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("at", models.DateTimeField(unique=True)),
                ("size_bytes", models.BigIntegerField()),
                ("used_bytes", models.BigIntegerField()),
            ],
            options={
                "db_table": "capacity_sample",
            },
        ),
        migrations.CreateModel(
            name="FailedRequest",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("tenant_id", models.UUIDField(help_text="All zeros if it concerns no tenant.")),
                ("at", models.DateTimeField()),
                ("count", models.IntegerField()),
                ("operation", models.TextField()),
                ("resource", models.TextField()),
                ("status", models.IntegerField()),
                ("code", models.TextField()),
                ("reason", models.TextField()),
                ("principal", models.TextField()),
                ("address", models.TextField()),
                ("request_id", models.TextField()),
            ],
            options={
                "db_table": "failed_request",
                "indexes": [models.Index(fields=["tenant_id", "id"], name="failed_request_tenant")],
            },
        ),
        migrations.CreateModel(
            name="TrafficSample",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("tenant_id", models.UUIDField(help_text="All zeros for the whole store.")),
                ("step_s", models.IntegerField()),
                ("at", models.DateTimeField()),
                ("client_errors", models.BigIntegerField()),
                ("server_errors", models.BigIntegerField()),
                ("bytes_in", models.BigIntegerField()),
                ("bytes_out", models.BigIntegerField()),
                (
                    "latencies",
                    django.contrib.postgres.fields.ArrayField(
                        base_field=models.BigIntegerField(),
                        help_text="Requests in each histogram bucket.",
                        size=None,
                    ),
                ),
            ],
            options={
                "db_table": "traffic_sample",
                "constraints": [
                    models.UniqueConstraint(
                        fields=("tenant_id", "step_s", "at"), name="traffic_sample_key"
                    )
                ],
            },
        ),
    ]
