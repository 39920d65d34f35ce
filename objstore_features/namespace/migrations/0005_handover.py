from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("objstore_namespace", "0004_downtime"),
    ]

    operations = [
        migrations.AddField(
            model_name="holding",
            name="deleted_copies",
            field=models.JSONField(help_text="The ids that plain servers gave those.", null=True),
        ),
        migrations.AddField(
            model_name="holding",
            name="replication_links",
            field=models.JSONField(help_text="Their ids at its home.", null=True),
        ),
        migrations.AddField(
            model_name="holding",
            name="replication_paused",
            field=models.JSONField(
                help_text="By destination, since when it missed new versions.", null=True
            ),
        ),
        migrations.AddField(
            model_name="mirror",
            name="handovers",
            field=models.TextField(
                blank=True,
                choices=[("outdated", "Outdated"), ("current", "Current")],
                db_default="",
                help_text="Empty while the other copy does not get the versions' replication state.",
            ),
        ),
    ]
