"""Existing buckets ignore public ACLs, which were stored without effect until now."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("buckets", "0001_initial"),
    ]

    operations = [
        migrations.AddField(
            model_name="bucket",
            name="legacy_acls",
            field=models.BooleanField(
                db_default=True,
                default=False,
                help_text="Ignore public ACLs until the public access block is set or deleted.",
            ),
        ),
    ]
