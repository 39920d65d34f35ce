"""The name and the last use of an access key."""

import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("tenants", "0008_service_accounts")]

    operations = [
        migrations.AddField(
            model_name="accesskey",
            name="name",
            field=models.TextField(
                blank=True, db_default="", default="", help_text="What it is for."
            ),
        ),
        migrations.CreateModel(
            name="KeyUse",
            fields=[
                (
                    "key",
                    models.OneToOneField(
                        db_constraint=False,
                        on_delete=django.db.models.deletion.CASCADE,
                        primary_key=True,
                        related_name="use",
                        serialize=False,
                        to="tenants.accesskey",
                    ),
                ),
                ("at", models.DateTimeField()),
            ],
            options={"db_table": "access_key_use"},
        ),
    ]
