"""Delivers the records of one audit trail."""

from __future__ import annotations

from collections.abc import Iterator
from importlib import import_module
from itertools import accumulate
from typing import Any

from objstore_core.base.errors import StoreError
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import AUDIT
from objstore_core.jobs.step import NotYet, Step
from objstore_features.audit.models import Trail
from workers.runtime.context import Context
from workers.runtime.registry import handles


@handles(AUDIT)
def audit(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    delivery = import_module("objstore_features.audit.delivery")
    trail = Trail.objects.get(pk=subject)
    try:
        for done in accumulate(delivery.deliver(trail)):
            yield Step(done=done, cursor=done)
    except StoreError as error:
        raise NotYet(error.message, after_s=20.0) from error
    if not statements.one("SELECT audit_is_drained(%s)", trail.id):
        raise NotYet("collecting the records of the next file", after_s=5.0)
