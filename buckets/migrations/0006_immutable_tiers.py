"""Tiers that are declared immutable, and the pinned host keys of SFTP tiers."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("buckets", "0005_limits"),
    ]

    operations = [
        migrations.AddField(
            model_name="storageclass",
            name="host_key",
            field=models.TextField(
                blank=True,
                help_text="The pinned key of an SFTP server. Null pins the next key that it offers.",
                null=True,
            ),
        ),
        migrations.AddField(
            model_name="storageclass",
            name="immutable",
            field=models.BooleanField(
                db_default=False,
                default=False,
                help_text="The tier itself protects its data, so locked versions keep no local copy.",
            ),
        ),
    ]
