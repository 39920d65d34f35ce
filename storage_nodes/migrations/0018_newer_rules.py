"""A drive that is ahead of the database can stop the store from serving."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("storage_nodes", "0017_database_history"),
    ]

    operations = [
        migrations.AddField(
            model_name="drivecoverage",
            name="has_newer_rules",
            field=models.BooleanField(
                help_text="Whether a drive that is ahead may have newer access rules or locks",
                null=True,
            ),
        ),
    ]
