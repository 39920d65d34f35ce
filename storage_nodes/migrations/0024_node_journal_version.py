"""The newest format of the journal that each node's host can read."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("storage_nodes", "0023_row_digest")]

    operations = [
        migrations.AddField(
            model_name="node",
            name="journal_version",
            field=models.SmallIntegerField(db_default=1, editable=False),
        ),
    ]
