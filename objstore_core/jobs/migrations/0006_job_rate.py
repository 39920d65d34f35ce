"""The recent rate of a running job."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("jobs", "0005_change_feed"),
    ]

    operations = [
        migrations.AddField(
            model_name="job",
            name="rate_per_s",
            field=models.FloatField(blank=True, help_text="Recent progress per second.", null=True),
        ),
    ]
