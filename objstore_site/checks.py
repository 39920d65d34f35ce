"""Django system checks of the house: the tables that must be complete."""

from __future__ import annotations

from typing import Any

from django.core.checks import CheckMessage, Error, register

from objstore_core.jobs.catalogue import FAMILIES
from workers.runtime.registry import handler_of


@register(deploy=True)
def every_family_has_a_handler(app_configs: Any, **_: Any) -> list[CheckMessage]:
    """A job nobody can run would wait for ever."""
    return [
        Error(f"The job type {name} has no handler in workers/.", id="objstore.E001")
        for name in sorted(FAMILIES)
        if handler_of(name) is None
    ]
