"""KMS keys."""

import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models

import objstore_core.base.names


class Migration(migrations.Migration):
    initial = True

    dependencies = [
        ("tenants", "0005_iam"),
    ]

    operations = [
        migrations.CreateModel(
            name="KmsKey",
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
                ("name", models.TextField(db_collation="C", unique=True)),
                ("enabled", models.BooleanField(default=True)),
                ("versions", models.JSONField(editable=False)),
                (
                    "created",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now()),
                ),
                ("rotated", models.DateTimeField(blank=True, null=True)),
                (
                    "rewrapped_version",
                    models.IntegerField(
                        default=1, help_text="The last version that a rewrap job has finished for."
                    ),
                ),
                (
                    "tenant",
                    models.ForeignKey(
                        blank=True,
                        help_text="Empty for all tenants.",
                        null=True,
                        on_delete=django.db.models.deletion.CASCADE,
                        to="tenants.tenant",
                    ),
                ),
            ],
            options={
                "verbose_name": "KMS key",
                "db_table": "kms_key",
            },
        ),
    ]
