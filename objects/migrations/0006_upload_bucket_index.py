"""Index uploads by bucket alone.

With stale statistics, PostgreSQL's own foreign key check for each part walked the whole index on
(bucket, id) to find an upload by its id.
"""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("objects", "0005_listing_position"),
    ]

    operations = [
        migrations.RunSQL(
            "CREATE INDEX IF NOT EXISTS upload_bucket ON upload (bucket_id)",
            "DROP INDEX upload_bucket",
            state_operations=[
                migrations.AddIndex("upload", models.Index(fields=["bucket"], name="upload_bucket"))
            ],
        ),
        migrations.RemoveIndex("upload", "upload_of_bucket"),
    ]
