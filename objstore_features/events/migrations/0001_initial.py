"""Event targets and their delivery queue."""

import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models

import objstore_core.base.names


class Migration(migrations.Migration):
    initial = True

    dependencies = [
        ("tenants", "0002_tokens_and_console_accounts"),
    ]

    operations = [
        migrations.CreateModel(
            name="Subscription",
            fields=[
                ("bucket_id", models.UUIDField(primary_key=True, serialize=False)),
                ("document", models.TextField()),
            ],
            options={
                "db_table": "event_subscription",
            },
        ),
        migrations.CreateModel(
            name="EventTarget",
            fields=[
                (
                    "id",
                    models.UUIDField(
                        default=objstore_core.base.names.new_id,
                        editable=False,
                        primary_key=True,
                        serialize=False,
                    ),
                ),
                ("name", models.TextField(unique=True)),
                (
                    "kind",
                    models.TextField(
                        choices=[("webhook", "Webhook"), ("redis", "Redis"), ("celery", "Celery")]
                    ),
                ),
                ("address", models.TextField(help_text="The URL's host, for display.")),
                ("secret", models.BinaryField()),
                ("last_error", models.TextField(blank=True, default="")),
                (
                    "created",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now()),
                ),
                (
                    "tenant",
                    models.ForeignKey(
                        blank=True,
                        help_text="Empty for all tenants.",
                        null=True,
                        on_delete=django.db.models.deletion.PROTECT,
                        to="tenants.tenant",
                    ),
                ),
            ],
            options={
                "db_table": "event_target",
            },
        ),
        migrations.CreateModel(
            name="Delivery",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("bucket", models.TextField()),
                ("key", models.TextField(db_collation="C")),
                ("record", models.JSONField()),
                ("dead", models.BooleanField(default=False)),
                ("attempts", models.IntegerField(default=0)),
                ("retry_at", models.DateTimeField(blank=True, null=True)),
                ("last_error", models.TextField(blank=True, default="")),
                (
                    "since",
                    models.DateTimeField(
                        db_default=django.db.models.functions.datetime.Now(),
                        help_text="When it was queued, or given up.",
                    ),
                ),
                (
                    "target",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.CASCADE,
                        to="events.eventtarget",
                    ),
                ),
            ],
            options={
                "verbose_name_plural": "deliveries",
                "db_table": "event_delivery",
                "indexes": [
                    models.Index(fields=["target", "dead", "id"], name="event_delivery_order"),
                    models.Index(fields=["dead", "since"], name="event_delivery_age"),
                    models.Index(
                        condition=models.Q(("retry_at__isnull", False)),
                        fields=["target", "bucket", "key"],
                        name="event_delivery_waiting",
                    ),
                ],
            },
        ),
    ]
