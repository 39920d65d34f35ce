"""Remotes, links, their backlog, and imports."""

import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models

import objstore_core.base.names


class Migration(migrations.Migration):
    initial = True

    dependencies = [
        ("buckets", "0004_tiers"),
        ("tenants", "0003_tiers"),
    ]

    operations = [
        migrations.CreateModel(
            name="Remote",
            fields=[
                (
                    "id",
                    models.UUIDField(
                        default=objstore_core.base.names.new_id,
                        editable=False,
                        primary_key=True,
                        serialize=False,
                    ),
                ),
                ("name", models.TextField(unique=True)),
                ("endpoint", models.TextField()),
                ("region", models.TextField()),
                ("access_key", models.TextField()),
                ("secret", models.BinaryField()),
                (
                    "is_objstore",
                    models.BooleanField(help_text="It accepts replicas with their ids and times."),
                ),
                (
                    "bandwidth",
                    models.BigIntegerField(
                        default=0, help_text="Bytes per second; 0 for no limit."
                    ),
                ),
                (
                    "created",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now()),
                ),
                (
                    "tenant",
                    models.ForeignKey(
                        blank=True,
                        help_text="Empty for all tenants.",
                        null=True,
                        on_delete=django.db.models.deletion.PROTECT,
                        to="tenants.tenant",
                    ),
                ),
            ],
            options={
                "db_table": "remote",
            },
        ),
        migrations.CreateModel(
            name="Link",
            fields=[
                (
                    "id",
                    models.UUIDField(
                        default=objstore_core.base.names.new_id,
                        editable=False,
                        primary_key=True,
                        serialize=False,
                    ),
                ),
                ("destination", models.TextField()),
                ("last_error", models.TextField(blank=True, default="")),
                (
                    "report",
                    models.JSONField(
                        blank=True, help_text="The result of the last comparison.", null=True
                    ),
                ),
                (
                    "bucket",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.CASCADE, to="buckets.bucket"
                    ),
                ),
                (
                    "remote",
                    models.ForeignKey(
                        blank=True,
                        null=True,
                        on_delete=django.db.models.deletion.PROTECT,
                        to="replication.remote",
                    ),
                ),
            ],
            options={
                "db_table": "replication_link",
            },
        ),
        migrations.CreateModel(
            name="Import",
            fields=[
                (
                    "id",
                    models.UUIDField(
                        default=objstore_core.base.names.new_id,
                        editable=False,
                        primary_key=True,
                        serialize=False,
                    ),
                ),
                ("buckets", models.JSONField()),
                ("copied_versions", models.BigIntegerField(default=0)),
                ("copied_bytes", models.BigIntegerField(default=0)),
                (
                    "position",
                    models.JSONField(
                        blank=True, help_text="Bucket number, phase and key.", null=True
                    ),
                ),
                ("report", models.JSONField(default=dict)),
                (
                    "created",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now()),
                ),
                ("finished", models.DateTimeField(blank=True, null=True)),
                (
                    "tenant",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.CASCADE, to="tenants.tenant"
                    ),
                ),
                (
                    "remote",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.CASCADE, to="replication.remote"
                    ),
                ),
            ],
            options={
                "db_table": "import_run",
            },
        ),
        migrations.CreateModel(
            name="Transfer",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                (
                    "action",
                    models.TextField(
                        choices=[
                            ("put", "Put"),
                            ("amend", "Amend"),
                            ("delete", "Delete"),
                            ("repair", "Repair"),
                        ]
                    ),
                ),
                ("key", models.TextField(db_collation="C")),
                (
                    "version_id",
                    models.UUIDField(
                        db_index=True, help_text="For a delete, the version's identity."
                    ),
                ),
                ("size", models.BigIntegerField(default=0)),
                (
                    "since",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now()),
                ),
                ("attempts", models.IntegerField(default=0)),
                ("retry_at", models.DateTimeField(blank=True, null=True)),
                ("last_error", models.TextField(blank=True, default="")),
                (
                    "link",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.CASCADE,
                        to="replication.link",
                    ),
                ),
            ],
            options={
                "db_table": "replication_transfer",
            },
        ),
        migrations.CreateModel(
            name="PlainReplica",
            fields=[
                (
                    "id",
                    models.UUIDField(
                        default=objstore_core.base.names.new_id,
                        editable=False,
                        primary_key=True,
                        serialize=False,
                    ),
                ),
                ("identity", models.UUIDField()),
                (
                    "remote_id",
                    models.TextField(
                        blank=True, help_text="Empty if the bucket there has no versions."
                    ),
                ),
                (
                    "link",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.CASCADE,
                        to="replication.link",
                    ),
                ),
            ],
            options={
                "db_table": "replication_plain_replica",
                "constraints": [
                    models.UniqueConstraint(
                        fields=("link", "identity"), name="replication_plain_once"
                    )
                ],
            },
        ),
        migrations.AddConstraint(
            model_name="link",
            constraint=models.UniqueConstraint(
                fields=("bucket", "destination"), name="replication_link_once"
            ),
        ),
        migrations.AddIndex(
            model_name="transfer",
            index=models.Index(fields=["link", "id"], name="replication_transfer_order"),
        ),
        migrations.AddIndex(
            model_name="transfer",
            index=models.Index(
                condition=models.Q(("retry_at__isnull", False)),
                fields=["link", "key"],
                name="replication_transfer_waiting",
            ),
        ),
    ]
