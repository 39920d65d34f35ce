"""API tokens, and the links from console log-ins to tenants' users."""

import django.db.models.deletion
import django.db.models.functions.datetime
from django.conf import settings
from django.db import migrations, models

import objstore_core.base.names


class Migration(migrations.Migration):
    dependencies = [
        ("tenants", "0001_initial"),
        migrations.swappable_dependency(settings.AUTH_USER_MODEL),
    ]

    operations = [
        migrations.CreateModel(
            name="ApiToken",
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
                ("name", models.TextField()),
                ("digest", models.TextField(editable=False, unique=True)),
                (
                    "role",
                    models.TextField(
                        choices=[
                            ("operator", "Operator"),
                            ("tenant_admin", "Tenant Admin"),
                            ("tenant_user", "Tenant User"),
                        ]
                    ),
                ),
                ("scopes", models.JSONField(help_text="Some of read, write, delete and admin.")),
                (
                    "buckets",
                    models.JSONField(
                        blank=True, default=list, help_text="Bucket names; empty for all."
                    ),
                ),
                ("revoked", models.BooleanField(default=False)),
                ("expires_at", models.DateTimeField(blank=True, null=True)),
                ("revision", models.BigIntegerField(default=0, editable=False)),
                (
                    "created",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now()),
                ),
                (
                    "user",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.CASCADE,
                        related_name="tokens",
                        to="tenants.accountuser",
                    ),
                ),
            ],
            options={
                "verbose_name": "API token",
                "db_table": "api_token",
                "constraints": [
                    models.CheckConstraint(
                        condition=models.Q(
                            ("role__in", ["operator", "tenant_admin", "tenant_user"])
                        ),
                        name="api_token_role",
                    )
                ],
            },
        ),
        migrations.CreateModel(
            name="ConsoleAccount",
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
                (
                    "role",
                    models.TextField(
                        choices=[
                            ("operator", "Operator"),
                            ("tenant_admin", "Tenant Admin"),
                            ("tenant_user", "Tenant User"),
                        ]
                    ),
                ),
                ("revision", models.BigIntegerField(default=0, editable=False)),
                (
                    "login",
                    models.OneToOneField(
                        on_delete=django.db.models.deletion.CASCADE,
                        related_name="account",
                        to=settings.AUTH_USER_MODEL,
                    ),
                ),
                (
                    "user",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.CASCADE,
                        related_name="console_accounts",
                        to="tenants.accountuser",
                    ),
                ),
            ],
            options={
                "db_table": "console_account",
                "constraints": [
                    models.CheckConstraint(
                        condition=models.Q(
                            ("role__in", ["operator", "tenant_admin", "tenant_user"])
                        ),
                        name="console_account_role",
                    )
                ],
            },
        ),
    ]
