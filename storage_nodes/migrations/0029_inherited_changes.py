from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("storage_nodes", "0028_kept_shard_claims")]

    operations = [
        migrations.AddField(
            model_name="databasehistory",
            name="inherited",
            field=models.JSONField(help_text="What it has of the history before it", null=True),
        ),
    ]
