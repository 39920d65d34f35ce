"""The tables of audit trails, and the triggers on the setting."""

import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models

import objstore_core.base.names

# `migrate` replaces the function with that of sql/ when it ends.
TRIGGERS = """
CREATE OR REPLACE FUNCTION audit_setting() RETURNS trigger LANGUAGE plpgsql
    AS 'BEGIN RETURN NULL; END';
CREATE OR REPLACE TRIGGER audit_set AFTER INSERT OR UPDATE ON bucket_document FOR EACH ROW
    WHEN (NEW.kind = 'audit') EXECUTE FUNCTION audit_setting();
CREATE OR REPLACE TRIGGER audit_removed AFTER DELETE ON bucket_document FOR EACH ROW
    WHEN (OLD.kind = 'audit') EXECUTE FUNCTION audit_setting();
"""


class Migration(migrations.Migration):
    initial = True

    dependencies = [("buckets", "0013_iceberg")]

    operations = [
        migrations.CreateModel(
            name="Trail",
            fields=[
                ("id", models.UUIDField(primary_key=True, serialize=False)),
                ("source_id", models.UUIDField(help_text="The audited bucket.")),
                ("name", models.TextField(db_index=True, help_text="The audited bucket's name.")),
                ("tenant_id", models.UUIDField()),
                ("account_id", models.TextField()),
                ("canonical_id", models.TextField()),
                ("document", models.JSONField()),
                ("backlog", models.BigIntegerField(db_default=0, help_text="As last counted.")),
                ("last_error", models.TextField(blank=True, db_default="")),
            ],
            options={
                "db_table": "audit_trail",
            },
        ),
        migrations.CreateModel(
            name="Chain",
            fields=[
                (
                    "id",
                    models.UUIDField(
                        default=objstore_core.base.names.new_id, primary_key=True, serialize=False
                    ),
                ),
                ("database_run", models.TextField()),
                ("length", models.BigIntegerField(default=0)),
                ("head", models.TextField(default="", help_text="The hash of its last record.")),
                ("delivered", models.BigIntegerField(default=0)),
                ("delivered_head", models.TextField(default="")),
                (
                    "unsent",
                    models.TextField(
                        default="", help_text="The file with the records after those."
                    ),
                ),
                (
                    "extended",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now()),
                ),
                (
                    "trail",
                    models.ForeignKey(
                        db_constraint=False,
                        on_delete=django.db.models.deletion.DO_NOTHING,
                        to="objstore_audit.trail",
                    ),
                ),
            ],
            options={
                "db_table": "audit_chain",
            },
        ),
        migrations.CreateModel(
            name="Record",
            fields=[
                ("id", models.UUIDField(primary_key=True, serialize=False)),
                ("position", models.BigIntegerField()),
                ("at", models.DateTimeField()),
                (
                    "body",
                    models.TextField(
                        help_text="JSON. A denied request may hold text that jsonb refuses."
                    ),
                ),
                (
                    "trail",
                    models.ForeignKey(
                        db_constraint=False,
                        db_index=False,
                        on_delete=django.db.models.deletion.DO_NOTHING,
                        to="objstore_audit.trail",
                    ),
                ),
            ],
            options={
                "db_table": "audit_record",
                "indexes": [models.Index(fields=["trail", "position"], name="audit_record_order")],
            },
        ),
        migrations.RunSQL(TRIGGERS, "DROP FUNCTION audit_setting CASCADE"),
    ]
