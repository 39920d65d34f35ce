"""Registering the identity sources that MINIO_IDENTITY_* describes."""

from __future__ import annotations

from pathlib import Path

from django.core.management.base import CommandError
from django.db import transaction

from objstore_core.base.config import environment
from objstore_core.base.errors import StoreError
from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import replace_durably
from objstore_core.tenants.iam.external import IdentitySource
from objstore_features.identity import sources
from objstore_features.minio_config import identity, variables


def register(record: Path, tenant: str, actor: str) -> list[str]:
    """Make the sources what the variables say, and return warnings.

    `record` lists the sources of this host's last start. One whose variables have gone is disabled,
    as at MinIO, and one whose variables are back is enabled. A mere restart enables nothing.
    """
    wanted = identity.sources(variables.gather(environment()))
    before = record.read_text().split() if strict_paths.exists(record) else []
    present = IdentitySource.objects.all()
    gone = list(present.filter(name__in=before, enabled=True).exclude(name__in=list(wanted)))
    try:
        with transaction.atomic():
            for name, settings in wanted.items():
                kind = settings.pop("kind")
                if present.filter(name=name, kind=kind).exists():
                    returned = {"enabled": True} if f"-{name}" in before else {}
                    sources.update(actor, name, **settings, **returned)
                else:
                    # As at MinIO, a claim may name any policy until an operator narrows that.
                    allowed = {"allowed_policies": ["*"]} if kind == "oidc" else {}
                    sources.create(actor, name, kind, tenant=tenant, **settings, **allowed)
            for source in gone:
                sources.update(actor, source.name, enabled=False)
            # Before the commit, or a crash could leave a source that outlasts its variables.
            if added := [name for name in wanted if name not in before]:
                replace_durably(record, "\n".join([*before, *added]))
    except StoreError as error:
        raise CommandError(f"MINIO_IDENTITY_*: {error.message}") from None
    # A leading minus marks a source that was disabled here.
    disabled = [one for one in before if one.startswith("-") and one[1:] not in wanted]
    if (now := [*wanted, *disabled, *(f"-{one}" for one in gone)]) != before:
        replace_durably(record, "\n".join(now))
    return [
        f"The identity source {one} is disabled, because its variables are gone." for one in gone
    ]
