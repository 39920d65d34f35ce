"""`objstore cluster take-ownership`, and what a clean stop leaves in the owner records."""

from __future__ import annotations

import threading
from contextlib import closing

from django.db import connection

from objstore_core.base import clock
from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options
from objstore_core.jobs import instance
from objstore_core.jobs.models import OutsidePlace
from storage_nodes.ownership.record import Phase
from workers.helpers import outside

_STOP_TIMEOUT_S = 3.0


def take_ownership(command: NounCommand, options: Options) -> Answer:
    """The command fails if a place is down, although the store is the owner from then on."""
    unrecorded = OutsidePlace.objects.filter(state=OutsidePlace.State.UNRECORDED)
    systems, (places, errors) = outside.systems(), outside.place_names()
    fix = "Correct that, and run this command again."
    results = {system: f"{error} {fix}" for system, error in errors.items()}
    instance.take_ownership(ACTOR, places)
    results |= dict(one for name in systems if name not in results for one in outside.renew(name))
    pending = {name: error for name, error in results.items() if error}
    reached = results.keys() - pending.keys()
    unfenced = dict(unrecorded.filter(name__in=reached).values_list("name", "reason"))
    fenced = sorted(reached - unfenced.keys())
    if pending:
        names = ", ".join(pending)
        command.failure = (f"Not yet taken over: {names}. The store keeps trying.", 1)
    if options["json"]:
        return {"fenced": fenced, "pending": pending, "unfenced": unfenced}
    lines = ["This store is now the owner."]
    lines += [f"Other instances can no longer change {name}." for name in fenced]
    lines += [f"Could not reach {name}: {error}" for name, error in pending.items()]
    lines += [f"{reason} Stop the former owner yourself." for reason in unfenced.values()]
    return "\n".join(lines)


def record_stop() -> None:
    """Spare the next start its wait for objections. A place that hangs is left as it is."""

    def record(system: str) -> None:
        with closing(connection):
            list(outside.renew(system, Phase.STOPPED))

    threads = [threading.Thread(target=record, args=[s], daemon=True) for s in outside.systems()]
    until = clock.monotonic() + _STOP_TIMEOUT_S
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(max(0.0, until - clock.monotonic()))
