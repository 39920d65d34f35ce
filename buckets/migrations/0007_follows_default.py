"""Which buckets follow the default storage policy."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("buckets", "0006_immutable_tiers"),
    ]

    operations = [
        migrations.AddField(
            model_name="bucket",
            name="follows_default",
            field=models.BooleanField(
                blank=True,
                help_text="Whether its policy changes with the store's default. Empty: not decided yet.",
                null=True,
            ),
        ),
        migrations.AddField(
            model_name="bucket",
            name="policy_changed",
            field=models.DateTimeField(
                blank=True,
                help_text="When it last followed the default; empty once no data awaits re-encoding.",
                null=True,
            ),
        ),
    ]
