"""Showing a storage class's settings, and trying a change before it is saved."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from buckets.models import StorageClass
from objects.models import RemoteCopy
from objects.tiers import options, remote
from objects.tiers.probe import StorageProbe
from objstore_core.base.errors import BadFormat, InvalidArgument


def describe(row: StorageClass) -> dict[str, Any]:
    """A class without its secrets."""
    shown = ("name", "storage_policy", "backend", "coldness", "read_through", "immutable")
    return {name: getattr(row, name) for name in shown} | options.describe(
        row.backend, _stored_options(row)
    )


def changed_options(row: StorageClass, changes: Mapping[str, Any]) -> dict[str, Any]:
    """All options of the tier after `changes`; see `options.merge`."""
    return options.merge(row.backend, _stored_options(row), changes)


def test_settings(row: StorageClass, changes: Mapping[str, Any], *, immutable: bool) -> str:
    """Try a saved or unsaved tier with these changes, and say what worked. Saves nothing."""
    if not row.backend:
        raise InvalidArgument("Only a remote tier can be tested. Give a backend.")
    wanted = changed_options(row, changes)
    if row.host_key:
        wanted.setdefault("host_key", row.host_key)
    has_data = RemoteCopy.objects.filter(tier_id=row.name).exists()
    marker = remote.marker_name(row.name) if has_data else ""
    return StorageProbe(row.backend, wanted, marker=marker, must_delete=not immutable).run()


def _stored_options(row: StorageClass) -> dict[str, Any]:
    # Options that were sealed with a lost master key must be entered again.
    with suppress(BadFormat):
        if row.options:
            return remote.open_options(row.name, bytes(row.options))
    return {}
