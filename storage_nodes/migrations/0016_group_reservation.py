"""Drive groups that are reserved for a tenant."""

import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("storage_nodes", "0015_node_restarting_until"),
        ("tenants", "0007_transitive_tags"),
    ]

    operations = [
        migrations.CreateModel(
            name="GroupReservation",
            fields=[
                (
                    "group",
                    models.TextField(db_column="group_name", primary_key=True, serialize=False),
                ),
                (
                    "tenant",
                    models.ForeignKey(
                        db_constraint=False,
                        on_delete=django.db.models.deletion.CASCADE,
                        related_name="+",
                        to="tenants.tenant",
                    ),
                ),
            ],
            options={
                "db_table": "group_reservation",
            },
        ),
    ]
