"""When a shard was written without some of its bytes."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("storage_nodes", "0022_lost_ranges"),
    ]

    operations = [
        migrations.AddField(
            model_name="segment",
            name="filled_at",
            field=models.DateTimeField(
                blank=True,
                help_text="When an absent file was replaced by one that lacks the lost bytes",
                null=True,
            ),
        ),
    ]
