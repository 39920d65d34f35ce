"""The names of a namespace's buckets, and the document that holds a copy's role."""

import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("buckets", "0009_access_levels"),
        ("tenants", "0007_transitive_tags"),
    ]

    operations = [
        migrations.CreateModel(
            name="NamespaceEntry",
            fields=[
                ("name", models.TextField(db_collation="C", primary_key=True, serialize=False)),
                ("id", models.UUIDField(db_index=True)),
                ("container_name", models.TextField(blank=True, db_collation="C", null=True)),
                ("region", models.TextField()),
                ("created", models.DateTimeField()),
                ("cell", models.TextField(help_text="Its home.")),
                (
                    "standby",
                    models.TextField(
                        blank=True, default="", help_text="A cell with a complete copy."
                    ),
                ),
                (
                    "failed_from",
                    models.TextField(
                        blank=True, default="", help_text="Its home before a failover."
                    ),
                ),
                (
                    "epoch",
                    models.BigIntegerField(default=0, help_text="Raised by each change of home."),
                ),
                (
                    "state",
                    models.TextField(
                        choices=[
                            ("creating", "Creating"),
                            ("active", "Active"),
                            ("deleting", "Deleting"),
                        ]
                    ),
                ),
                (
                    "changed",
                    models.DateTimeField(
                        db_default=django.db.models.functions.datetime.Now(),
                        help_text="When its state last changed.",
                    ),
                ),
            ],
            options={
                "verbose_name": "namespace bucket",
                "db_table": "namespace_bucket",
            },
        ),
        migrations.RemoveConstraint(
            model_name="bucketdocument",
            name="bucket_document_kind",
        ),
        migrations.AlterField(
            model_name="bucketdocument",
            name="kind",
            field=models.TextField(
                choices=[
                    ("accelerate", "accelerate"),
                    ("acl", "acl"),
                    ("analytics", "analytics"),
                    ("cell_role", "cell_role"),
                    ("container_acl", "container_acl"),
                    ("container_metadata", "container_metadata"),
                    ("cors", "cors"),
                    ("encryption", "encryption"),
                    ("intelligent_tiering", "intelligent_tiering"),
                    ("inventory", "inventory"),
                    ("lifecycle", "lifecycle"),
                    ("logging", "logging"),
                    ("metrics", "metrics"),
                    ("notification", "notification"),
                    ("object_lock", "object_lock"),
                    ("ownership", "ownership"),
                    ("policy", "policy"),
                    ("public_access", "public_access"),
                    ("replication", "replication"),
                    ("request_payment", "request_payment"),
                    ("tagging", "tagging"),
                    ("version_retention", "version_retention"),
                    ("website", "website"),
                ]
            ),
        ),
        migrations.AddConstraint(
            model_name="bucketdocument",
            constraint=models.CheckConstraint(
                condition=models.Q(
                    (
                        "kind__in",
                        (
                            "accelerate",
                            "acl",
                            "analytics",
                            "cell_role",
                            "container_acl",
                            "container_metadata",
                            "cors",
                            "encryption",
                            "intelligent_tiering",
                            "inventory",
                            "lifecycle",
                            "logging",
                            "metrics",
                            "notification",
                            "object_lock",
                            "ownership",
                            "policy",
                            "public_access",
                            "replication",
                            "request_payment",
                            "tagging",
                            "version_retention",
                            "website",
                        ),
                    )
                ),
                name="bucket_document_kind",
            ),
        ),
        migrations.AddField(
            model_name="namespaceentry",
            name="tenant",
            field=models.ForeignKey(
                db_constraint=False,
                db_index=False,
                on_delete=django.db.models.deletion.PROTECT,
                related_name="+",
                to="tenants.tenant",
            ),
        ),
        migrations.AddIndex(
            model_name="namespaceentry",
            index=models.Index(fields=["tenant", "name"], name="namespace_bucket_of_tenant"),
        ),
        migrations.AddIndex(
            model_name="namespaceentry",
            index=models.Index(fields=["cell"], name="namespace_bucket_of_cell"),
        ),
        migrations.AddConstraint(
            model_name="namespaceentry",
            constraint=models.UniqueConstraint(
                condition=models.Q(("container_name__isnull", False)),
                fields=("tenant", "container_name"),
                name="namespace_bucket_container",
            ),
        ),
    ]
