"""What a link knows of its destination's history, to notice when that goes back."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("replication", "0005_imported_identities")]

    operations = [
        migrations.AddField(
            "link",
            "history",
            models.TextField(
                blank=True,
                db_default="",
                help_text="The destination's history that is known to have all that was sent.",
            ),
        ),
        # Only links that are created from now on get this default.
        migrations.AlterField(
            "link",
            "history",
            models.TextField(
                blank=True,
                default="new",
                db_default="",
                help_text="The destination's history that is known to have all that was sent.",
            ),
        ),
        migrations.AddField(
            "link",
            "probed",
            models.DateTimeField(
                blank=True, null=True, help_text="When the destination was asked for its history."
            ),
        ),
    ]
