"""Message brokers as kinds of targets. It runs no SQL."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("events", "0003_target_format"),
    ]

    operations = [
        migrations.AlterField(
            model_name="eventtarget",
            name="kind",
            field=models.TextField(
                choices=[
                    ("webhook", "Webhook"),
                    ("redis", "Redis"),
                    ("celery", "Celery"),
                    ("kafka", "Kafka"),
                    ("amqp", "AMQP"),
                    ("nats", "NATS"),
                    ("mqtt", "MQTT"),
                ]
            ),
        ),
    ]
