"""Settings that must agree between the hosts of a cluster."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("storage_nodes", "0013_default_policy_source"),
    ]

    operations = [
        migrations.CreateModel(
            name="ClusterSetting",
            fields=[
                ("key", models.TextField(primary_key=True, serialize=False)),
                ("value", models.TextField(blank=True)),
                (
                    "host",
                    models.TextField(
                        blank=True,
                        db_default="",
                        help_text="The host that was started with it, if any",
                    ),
                ),
                (
                    "is_flag",
                    models.BooleanField(
                        db_default=False, help_text="It stays when that host starts without it"
                    ),
                ),
            ],
            options={
                "db_table": "cluster_setting",
            },
        ),
    ]
