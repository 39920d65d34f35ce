"""The format of a target's messages."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("events", "0002_checkpoint"),
    ]

    operations = [
        migrations.AddField(
            model_name="eventtarget",
            name="format",
            field=models.TextField(
                choices=[("s3", "S3"), ("minio", "MinIO")], db_default="s3", default="s3"
            ),
        ),
    ]
