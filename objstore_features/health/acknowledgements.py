"""Standing choices that an operator has accepted, so that they no longer count as problems."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from django.db import transaction
from django.db.models import Q

from objstore_core.base.errors import InvalidArgument, NoSuchEntity
from objstore_core.django_helpers import interfaces
from objstore_core.tenants import audit
from objstore_features.activity.models import Acknowledgement
from objstore_features.health.codes import KINDS
from objstore_features.health.problems import Problem


class Problems(NamedTuple):
    open: list[Problem]
    acknowledged: list[Problem]


def recorded() -> Problems:
    """What status finds in the database and this home, without a scan or a probe."""
    return divide(interfaces.RECORDED_PROBLEMS.load()())


def divide(problems: Iterable[Problem]) -> Problems:
    keys, found = set(Acknowledgement.objects.values_list("key", flat=True)), Problems([], [])
    for one in problems:
        is_acknowledged = one.is_choice and one.acknowledgement_key in keys
        (found.acknowledged if is_acknowledged else found.open).append(one)
    return found


@transaction.atomic
def acknowledge(code: str, present: Iterable[Problem], *, actor: str) -> None:
    """Covers the present problems with that code, and no later one with another subject."""
    _require_choice(code)
    keys = {one.acknowledgement_key for one in present if one.code == code and one.is_choice}
    if not keys:
        raise InvalidArgument(f"The store has no warning with the code {code}.")
    for key in sorted(keys):
        if Acknowledgement.objects.get_or_create(key=key, defaults={"actor": actor})[1]:
            audit.record(actor, "problem.acknowledge", key)


@transaction.atomic
def withdraw(code: str, *, actor: str) -> None:
    _require_choice(code)
    if not Acknowledgement.objects.filter(Q(key=code) | Q(key__startswith=f"{code}:")).delete()[0]:
        raise NoSuchEntity(f"{code} is not acknowledged.")
    audit.record(actor, "problem.unacknowledge", code)


def _require_choice(code: str) -> None:
    if code not in (choices := sorted(name for name, kind in KINDS.items() if kind.is_choice)):
        raise InvalidArgument(f"Only these codes can be acknowledged: {', '.join(choices)}.")
