"""KMS keys. A key and all its versions stay until its tenant is deleted: objects may need them."""

import base64
from collections.abc import Callable

from django.db import models
from django.db.models.functions import Now

from objstore_core.base.names import new_id
from objstore_core.django_helpers.sealed_columns import sealed
from objstore_core.kms.providers.base import LOCAL
from objstore_core.tenants.models import Tenant


def _map_local_keys(versions: list[list[str]], change: Callable[[bytes], bytes]) -> list[list[str]]:
    return [
        [provider, base64.b64encode(change(base64.b64decode(reference))).decode()]
        if provider == LOCAL
        else [provider, reference]
        for provider, reference in versions
    ]


class KmsKey(models.Model):
    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    name = models.TextField(unique=True, db_collation="C")
    tenant = models.ForeignKey(
        Tenant, null=True, blank=True, on_delete=models.CASCADE, help_text="Empty for all tenants."
    )
    enabled = models.BooleanField(default=True)
    # [[provider, reference], ...] from version 1 on. A local key's reference is its sealed bytes.
    versions = sealed(models.JSONField(editable=False), "kms-key", map_secrets=_map_local_keys)
    created = models.DateTimeField(db_default=Now())
    rotated = models.DateTimeField(null=True, blank=True)
    rewrapped_version = models.IntegerField(
        default=1, help_text="The last version that a rewrap job has finished for."
    )

    class Meta:
        db_table = "kms_key"
        verbose_name = "KMS key"

    def __str__(self) -> str:
        return self.name

    @property
    def version(self) -> int:
        return len(self.versions)

    @property
    def provider(self) -> str:
        return str(self.versions[-1][0])

    @property
    def rewrapping(self) -> bool:
        return self.rewrapped_version < self.version
