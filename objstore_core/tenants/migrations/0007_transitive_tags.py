"""The session tags that later sessions of a chain inherit."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("tenants", "0006_limits")]

    operations = [
        migrations.AddField(
            model_name="iamsession",
            name="transitive_tags",
            field=models.JSONField(db_default={}, default=dict),
        ),
    ]
