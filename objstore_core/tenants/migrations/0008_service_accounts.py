"""The names and policies of service accounts."""

import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("tenants", "0007_transitive_tags"),
    ]

    operations = [
        migrations.CreateModel(
            name="ServiceAccount",
            fields=[
                (
                    "key",
                    models.OneToOneField(
                        db_constraint=False,
                        on_delete=django.db.models.deletion.CASCADE,
                        primary_key=True,
                        related_name="service_account",
                        serialize=False,
                        to="tenants.accesskey",
                    ),
                ),
                ("name", models.TextField(blank=True, default="")),
                ("description", models.TextField(blank=True, default="")),
                (
                    "policy",
                    models.TextField(
                        blank=True,
                        default="",
                        help_text="The key can do only what this and its user allow.",
                    ),
                ),
                (
                    "policy_source",
                    models.TextField(
                        blank=True, default="", help_text="The MinIO policy that was translated."
                    ),
                ),
                ("revision", models.BigIntegerField(default=0, editable=False)),
            ],
            options={
                "db_table": "iam_service_account",
            },
        ),
    ]
