"""A document kind for the limits on the versions of a key."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("buckets", "0002_legacy_acls"),
    ]

    operations = [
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
    ]
