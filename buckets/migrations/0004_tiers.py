"""Registered storage classes."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("buckets", "0003_version_retention"),
    ]

    operations = [
        migrations.CreateModel(
            name="StorageClass",
            fields=[
                ("name", models.TextField(primary_key=True, serialize=False)),
                (
                    "coldness",
                    models.IntegerField(help_text="Transitions only lead to colder classes."),
                ),
                ("storage_policy", models.TextField(blank=True)),
                ("backend", models.TextField(blank=True)),
                (
                    "options",
                    models.BinaryField(
                        help_text="JSON, encrypted under the master key.", null=True
                    ),
                ),
                ("read_through", models.BooleanField(default=False)),
            ],
            options={
                "verbose_name_plural": "storage classes",
                "db_table": "storage_class",
                "constraints": [
                    models.CheckConstraint(
                        condition=models.Q(
                            models.Q(
                                ("backend", ""),
                                ("options__isnull", True),
                                models.Q(("storage_policy", ""), _negated=True),
                            ),
                            models.Q(
                                ("options__isnull", False),
                                ("storage_policy", ""),
                                models.Q(("backend", ""), _negated=True),
                            ),
                            _connector="OR",
                        ),
                        name="storage_class_local_or_remote",
                    )
                ],
            },
        ),
    ]
