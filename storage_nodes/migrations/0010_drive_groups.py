"""Every drive belongs to a group."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("storage_nodes", "0009_help_texts")]

    operations = [
        migrations.AddField(
            model_name="drive",
            name="group",
            field=models.TextField(
                db_column="group_name",
                db_default="default",
                help_text="Holds the data of storage policies that end in @GROUP",
            ),
        ),
    ]
