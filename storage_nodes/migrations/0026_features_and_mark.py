"""What each node last said of its release, and of its drives' history marks."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("storage_nodes", "0025_journal_version_and_purge_time")]

    operations = [
        migrations.AddField(
            model_name="node", name="features", field=models.JSONField(null=True, editable=False)
        ),
        migrations.AddField(
            model_name="drive", name="last_mark", field=models.JSONField(null=True, editable=False)
        ),
    ]
