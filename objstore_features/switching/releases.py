"""The evidence that the store no longer needs a version on MinIO's volume.

A missing row is no evidence, so a trigger records when the last row that names such a version is
deleted or gets data of its own. Only a store on such a volume has the trigger and its index.
"""

from __future__ import annotations

from django.db import transaction

from objstore_core.django_helpers import statements
from storage_nodes.cluster import minio_files

# SQL over `version`.
HAS_SOURCE = minio_files.HAS_SOURCE


@transaction.atomic
def install() -> None:
    """Does nothing if the trigger exists."""
    statements.changed("SET LOCAL statement_timeout = 0")
    statements.one("SELECT install_release_source()")


def is_any_needed() -> bool:
    """Whether some version has its bytes on MinIO's volume."""
    first = f"SELECT true FROM version WHERE {HAS_SOURCE} ORDER BY tiering ->> 'source' LIMIT 1"
    return bool(statements.one(first))


def still_needed(paths: list[str]) -> list[str]:
    """Those of these keys of the volume that hold the bytes of some version."""
    source = "tiering ->> 'source'"
    query = f"SELECT DISTINCT {source} FROM version WHERE {HAS_SOURCE} AND {source} = ANY (%s)"
    return sorted(path for (path,) in statements.rows(query, paths)) if paths else []
