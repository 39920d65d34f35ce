"""The newest format of the journal that each host reads, and how far back each trash reaches."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("storage_nodes", "0024_row_digest")]

    operations = [
        migrations.AddField(
            model_name="node",
            name="journal_version",
            field=models.SmallIntegerField(db_default=1, editable=False),
        ),
        migrations.AddField(
            model_name="drive",
            name="purged_until",
            field=models.DateTimeField(null=True, editable=False),
        ),
    ]
