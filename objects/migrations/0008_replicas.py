"""What orders and identifies versions across regions."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("objects", "0007_tiers"),
    ]

    operations = [
        migrations.AddField(
            model_name="version",
            name="amended_at",
            field=models.DateTimeField(help_text="When tags or ACL last changed.", null=True),
        ),
        migrations.AddField(
            model_name="version",
            name="ordinal",
            field=models.BigIntegerField(help_text="Orders versions of one second.", null=True),
        ),
        migrations.AddField(
            model_name="version",
            name="source_id",
            field=models.UUIDField(
                help_text="A replica's id at its source, if it differs.", null=True
            ),
        ),
    ]
