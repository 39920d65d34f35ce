"""What an update has replaced. A merge of two histories needs it; the journal does not."""

from django.db import migrations


class Migration(migrations.Migration):
    dependencies = [("jobs", "0009_database_disk")]

    operations = [
        migrations.RunSQL("ALTER TABLE change ADD former jsonb", "ALTER TABLE change DROP former"),
    ]
