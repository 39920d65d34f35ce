from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("objstore_backup", "0002_backup_settings")]

    operations = [
        migrations.AddField(
            "backupstate",
            "target_lsn",
            models.BigIntegerField(db_default=0, help_text="Nothing later is archived"),
        ),
        migrations.AddField(
            "backupstate",
            "server",
            models.TextField(db_default="", help_text="The server known to continue the chain"),
        ),
        migrations.AddField(
            "backupstate",
            "tested",
            models.DateTimeField(null=True, help_text="When the chain last passed a restore test"),
        ),
        migrations.AddField(
            "backupstate",
            "tested_branch",
            models.TextField(db_default="", help_text="The chain and timeline of that test"),
        ),
        migrations.AddField(
            "backupstate",
            "test_attempted",
            models.DateTimeField(null=True, help_text="When an unfinished test began"),
        ),
        migrations.AddField("backupstate", "test_error", models.TextField(db_default="")),
    ]
