"""Whether a CloudFront distribution is purged by cache tag."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("cdn", "0001_initial"),
    ]

    operations = [
        migrations.AddField(
            model_name="cdn",
            name="purge_by_tag",
            field=models.BooleanField(
                db_default=False,
                default=False,
                help_text="CloudFront invalidates tags instead of paths.",
            ),
        ),
    ]
