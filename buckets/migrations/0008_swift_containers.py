"""The name map of Swift containers, account metadata and the keys of temporary URLs."""

import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models

import objstore_core.base.names


class Migration(migrations.Migration):
    dependencies = [
        ("buckets", "0007_follows_default"),
        ("tenants", "0007_transitive_tags"),
    ]

    operations = [
        migrations.CreateModel(
            name="AccountMetadata",
            fields=[
                (
                    "tenant",
                    models.OneToOneField(
                        db_constraint=False,
                        on_delete=django.db.models.deletion.CASCADE,
                        primary_key=True,
                        related_name="+",
                        serialize=False,
                        to="tenants.tenant",
                    ),
                ),
                ("items", models.JSONField(default=dict)),
            ],
            options={
                "verbose_name": "Swift account metadata",
                "verbose_name_plural": "Swift account metadata",
                "db_table": "account_metadata",
            },
        ),
        migrations.CreateModel(
            name="TempUrlKey",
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
                ("slot", models.SmallIntegerField()),
                ("secret", models.BinaryField()),
                ("user_id", models.UUIDField()),
                (
                    "created",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now()),
                ),
            ],
            options={
                "verbose_name": "temporary URL key",
                "db_table": "temp_url_key",
            },
        ),
        migrations.RemoveConstraint(
            model_name="bucketdocument",
            name="bucket_document_kind",
        ),
        migrations.AddField(
            model_name="bucket",
            name="container_name",
            field=models.TextField(
                blank=True,
                db_collation="C",
                help_text="Its name in the Swift API, if that differs.",
                null=True,
            ),
        ),
        migrations.AlterField(
            model_name="bucketdocument",
            name="kind",
            field=models.TextField(
                choices=[
                    ("accelerate", "accelerate"),
                    ("acl", "acl"),
                    ("analytics", "analytics"),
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
            model_name="bucket",
            constraint=models.UniqueConstraint(
                condition=models.Q(("container_name__isnull", False)),
                fields=("tenant", "container_name"),
                name="bucket_container_name",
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
            model_name="tempurlkey",
            name="access_key",
            field=models.ForeignKey(
                db_constraint=False,
                on_delete=django.db.models.deletion.CASCADE,
                related_name="+",
                to="tenants.accesskey",
            ),
        ),
        migrations.AddField(
            model_name="tempurlkey",
            name="bucket",
            field=models.ForeignKey(
                blank=True,
                db_constraint=False,
                help_text="Empty for a key of the whole account.",
                null=True,
                on_delete=django.db.models.deletion.CASCADE,
                related_name="+",
                to="buckets.bucket",
            ),
        ),
        migrations.AddField(
            model_name="tempurlkey",
            name="tenant",
            field=models.ForeignKey(
                db_constraint=False,
                on_delete=django.db.models.deletion.CASCADE,
                related_name="+",
                to="tenants.tenant",
            ),
        ),
    ]
