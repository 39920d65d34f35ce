"""The default storage policy of a store that was created with few drives."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("storage_nodes", "0007_catch_up"),
    ]

    operations = [
        migrations.CreateModel(
            name="DefaultPolicy",
            fields=[
                (
                    "id",
                    models.SmallIntegerField(
                        default=1, editable=False, primary_key=True, serialize=False
                    ),
                ),
                ("policy", models.TextField()),
            ],
            options={
                "verbose_name_plural": "default policy",
                "db_table": "default_policy",
                "constraints": [
                    models.CheckConstraint(
                        condition=models.Q(("id", 1)), name="default_policy_one_row"
                    )
                ],
            },
        ),
    ]
