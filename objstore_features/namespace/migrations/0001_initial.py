"""The tables of a namespace. They stay empty in a store that joins none."""

import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models

import objstore_core.base.names


class Migration(migrations.Migration):
    initial = True

    dependencies = []

    operations = [
        migrations.CreateModel(
            name="Cell",
            fields=[
                ("name", models.TextField(primary_key=True, serialize=False)),
                ("region", models.TextField()),
                ("addresses", models.JSONField(help_text="HOST:PORT of its cell ports.")),
                ("accepts_buckets", models.BooleanField(default=True)),
                (
                    "default_standby",
                    models.TextField(
                        blank=True,
                        default="",
                        help_text="For its new buckets: a cell, auto, or empty for none.",
                    ),
                ),
                (
                    "created",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now()),
                ),
            ],
            options={
                "db_table": "namespace_cell",
            },
        ),
        migrations.CreateModel(
            name="CellStatus",
            fields=[
                ("name", models.TextField(primary_key=True, serialize=False)),
                ("seen", models.DateTimeField()),
                ("report", models.JSONField()),
            ],
            options={
                "db_table": "namespace_cell_status",
            },
        ),
        migrations.CreateModel(
            name="Holding",
            fields=[
                ("bucket_id", models.UUIDField(primary_key=True, serialize=False)),
                (
                    "epoch",
                    models.BigIntegerField(
                        default=0, help_text="Of the home that it is, or follows."
                    ),
                ),
                (
                    "incarnation",
                    models.UUIDField(
                        default=objstore_core.base.names.new_id,
                        help_text="New if the copy is made again.",
                    ),
                ),
                (
                    "home",
                    models.TextField(
                        default="", help_text="The cell that it follows, or last followed."
                    ),
                ),
                (
                    "home_standby",
                    models.TextField(default="", help_text="The standby that this home has."),
                ),
                (
                    "ticket",
                    models.UUIDField(
                        help_text="The only run of a mirror that may write.", null=True
                    ),
                ),
                (
                    "dormant",
                    models.JSONField(
                        default=dict, help_text="Settings that only a home may act on."
                    ),
                ),
            ],
            options={
                "db_table": "namespace_holding",
            },
        ),
        migrations.CreateModel(
            name="JoinToken",
            fields=[
                ("digest", models.TextField(primary_key=True, serialize=False)),
                ("expires_at", models.DateTimeField()),
                (
                    "cell",
                    models.TextField(default="", help_text="Who has used it, and may repeat that."),
                ),
            ],
            options={
                "db_table": "namespace_token",
            },
        ),
        migrations.CreateModel(
            name="LogEntry",
            fields=[
                ("position", models.BigIntegerField(primary_key=True, serialize=False)),
                ("table_name", models.TextField()),
                ("row_key", models.TextField()),
                ("at", models.DateTimeField(db_default=django.db.models.functions.datetime.Now())),
            ],
            options={
                "db_table": "namespace_log",
            },
        ),
        migrations.CreateModel(
            name="Namespace",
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
                ("secret", models.BinaryField()),
                ("cell", models.TextField(help_text="This cell's name.")),
                ("directory", models.TextField(help_text="The cell that holds the directory.")),
                ("term", models.BigIntegerField(default=1, help_text="Raised by each promotion.")),
                ("is_single", models.BooleanField(default=True, editable=False, unique=True)),
            ],
            options={
                "db_table": "namespace",
            },
        ),
        migrations.CreateModel(
            name="SyncState",
            fields=[
                ("is_single", models.BooleanField(default=True, primary_key=True, serialize=False)),
                (
                    "incarnation",
                    models.UUIDField(
                        default=objstore_core.base.names.new_id, help_text="New after a rebuild."
                    ),
                ),
                (
                    "origin",
                    models.TextField(default="", help_text="The log that `position` belongs to."),
                ),
                ("position", models.BigIntegerField(default=0)),
                (
                    "pruned",
                    models.BigIntegerField(
                        default=0, help_text="The log starts after this position."
                    ),
                ),
                (
                    "synced",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now()),
                ),
            ],
            options={
                "db_table": "namespace_state",
            },
        ),
        migrations.CreateModel(
            name="Mirror",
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
                ("bucket_id", models.UUIDField()),
                ("bucket_name", models.TextField()),
                ("cell", models.TextField()),
                (
                    "purpose",
                    models.TextField(
                        choices=[
                            ("standby", "Standby"),
                            ("move", "Move"),
                            ("merge", "Merge"),
                            ("watch", "Watch"),
                            ("drop", "Drop"),
                        ]
                    ),
                ),
                (
                    "state",
                    models.TextField(
                        choices=[
                            ("copying", "Copying"),
                            ("following", "Following"),
                            ("switching", "Switching"),
                            ("verifying", "Verifying"),
                            ("removing", "Removing"),
                        ],
                        default="copying",
                    ),
                ),
                (
                    "keeps_copy",
                    models.BooleanField(
                        default=False,
                        help_text="A move to the standby, after which this cell is the standby.",
                    ),
                ),
                (
                    "has_gaps",
                    models.BooleanField(default=False, help_text="Some changes were not recorded."),
                ),
                (
                    "scan",
                    models.JSONField(
                        help_text="Where a comparison goes on; null if none is due.", null=True
                    ),
                ),
                ("scanned", models.DateTimeField(null=True)),
                (
                    "peer_incarnation",
                    models.TextField(default="", help_text="Of the other cell's database."),
                ),
                ("sent", models.BigIntegerField(default=0, help_text="Versions and uploads.")),
                ("last_error", models.TextField(blank=True, default="")),
                (
                    "created",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now()),
                ),
            ],
            options={
                "db_table": "namespace_mirror",
                "constraints": [
                    models.UniqueConstraint(
                        fields=("bucket_id", "cell"), name="namespace_mirror_once"
                    )
                ],
            },
        ),
        migrations.CreateModel(
            name="PendingItem",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("item_id", models.UUIDField()),
                ("kind", models.TextField()),
                ("key", models.TextField(db_collation="C")),
                ("size", models.BigIntegerField(db_default=0)),
                (
                    "changes",
                    models.BigIntegerField(db_default=1, help_text="Raised when it changes again."),
                ),
                (
                    "since",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now()),
                ),
                ("retry_at", models.DateTimeField(null=True)),
                ("last_error", models.TextField(db_default="")),
                (
                    "mirror",
                    models.ForeignKey(
                        db_constraint=False,
                        db_index=False,
                        on_delete=django.db.models.deletion.CASCADE,
                        to="objstore_namespace.mirror",
                    ),
                ),
            ],
            options={
                "db_table": "namespace_pending",
                "indexes": [
                    models.Index(fields=["mirror", "id"], name="namespace_pending_order"),
                    models.Index(fields=["mirror", "key"], name="namespace_pending_key"),
                    models.Index(
                        condition=models.Q(("last_error", ""), _negated=True),
                        fields=["mirror"],
                        name="namespace_pending_failed",
                    ),
                ],
                "constraints": [
                    models.UniqueConstraint(
                        fields=("mirror", "item_id"), name="namespace_pending_once"
                    )
                ],
            },
        ),
    ]
