"""When each segment was last found to hold no deleted bytes."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("objects", "0012_object_access")]

    operations = [
        migrations.CreateModel(
            name="SegmentErasure",
            fields=[
                ("segment_id", models.UUIDField(primary_key=True, serialize=False)),
                ("checked", models.DateTimeField()),
                ("named_bytes", models.BigIntegerField(help_text="What extents named then.")),
            ],
            options={"db_table": "segment_erasure"},
        ),
    ]
