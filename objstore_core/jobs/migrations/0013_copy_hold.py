from django.db import migrations, models
from django.db.models.functions import Now

from objstore_core.base.names import new_id


class Migration(migrations.Migration):
    dependencies = [("jobs", "0012_ownership")]

    operations = [
        migrations.CreateModel(
            name="CopyHold",
            fields=[
                (
                    "id",
                    models.UUIDField(
                        default=new_id, editable=False, primary_key=True, serialize=False
                    ),
                ),
                ("began", models.DateTimeField(db_default=Now())),
                ("renewed", models.DateTimeField(db_default=Now())),
                (
                    "lease_s",
                    models.FloatField(help_text="It ends this long after its last renewal."),
                ),
                ("job_types", models.JSONField(help_text="These count as paused.")),
            ],
            options={"db_table": "copy_hold"},
        ),
    ]
