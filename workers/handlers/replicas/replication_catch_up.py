"""Asks a link's destination for its history, and queues what it lacks if that has changed."""

from __future__ import annotations

import logging
from collections.abc import Iterator
from dataclasses import asdict
from typing import Any

from django.db.models.functions import Now

from objstore_core.base import clock
from objstore_core.jobs.catalogue import REPLICATION_CATCH_UP
from objstore_core.jobs.step import NotYet, Step
from objstore_features.replication.access.principal import Principal
from objstore_features.replication.errors import Refused, Unavailable, reason_of
from objstore_features.replication.formats.inventory import Report
from objstore_features.replication.models import NEW_LINK, Link, Resync
from objstore_features.replication.sending import admission, catch_up, sender
from objstore_features.replication.targets.objstore import ObjstoreTarget
from objstore_features.replication.transfers import backlog
from workers.runtime.context import Context
from workers.runtime.registry import handles

log = logging.getLogger(__name__)


@handles(REPLICATION_CATCH_UP)
def replication_catch_up(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """The cursor has the history that is being compared, the last key and the report so far."""
    link = Link.objects.filter(id=subject).first()
    if link is None:
        return
    if not link.is_tracked or Resync.objects.filter(bucket_id=link.bucket_id).exists():
        raise NotYet("waiting for the replication_resync job", after_s=10)
    Link.objects.filter(id=link.id).update(probed=Now())
    try:
        with (
            admission.admitted(link.remote_id, f"history {subject}"),
            sender.connect(link, Principal.of_link(link)) as target,
        ):
            if isinstance(target, ObjstoreTarget):
                yield from _follow(link, target, cursor)
    except (Refused, Unavailable) as error:
        # The job stays, so that `jobs list` shows why, and a comparison continues where it was.
        raise NotYet(reason_of(error), after_s=catch_up.PROBE_EVERY_S) from error


def _follow(link: Link, target: ObjstoreTarget, cursor: Any) -> Iterator[Step]:
    history, may_list = target.history()
    rules, row = backlog.rules_of(link.bucket_id), Link.objects.filter(id=link.id)
    if history in ("", link.history) or rules is None:
        return
    if not link.history:
        # A link of an earlier release. Replicas that 0.2.0 deleted there may have no tombstones,
        # so they are not sent again without a reason.
        row.update(history=history)
        return
    after, so_far = cursor[1:] if cursor and cursor[0] == history else ("", {})
    report = Report(**so_far)
    for key in catch_up.CatchUp(link, rules, target, report, may_list=may_list).steps(after):
        yield Step(done=report.compared, cursor=[history, key, asdict(report)])
    row.update(history=history)
    if link.history != NEW_LINK:
        row.update(report={"at": clock.now().isoformat(), "repair": True, **asdict(report)})
        found = {"link": str(link), "problems": report.problems}
        log.info("Compared a replication destination that has a new history", extra=found)
