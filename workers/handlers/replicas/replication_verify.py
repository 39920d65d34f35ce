"""Compares a link's sides.

The subject is `LINK:MODE[+USER][@SINCE]` or `LINK:MODE[@SINCE]:all[:USER]`; see `links.verify`.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import asdict
from datetime import UTC, datetime
from typing import Any

from objstore_core.base import clock
from objstore_core.base.errors import AccessDenied
from objstore_core.jobs.catalogue import REPLICATION_VERIFY
from objstore_core.jobs.step import GiveUp, NotYet, Step
from objstore_core.tenants.delegation import Delegation
from objstore_features.replication.access.principal import Principal
from objstore_features.replication.errors import Refused, Unavailable, reason_of
from objstore_features.replication.formats.inventory import Report
from objstore_features.replication.models import Link, Resync
from objstore_features.replication.sending import admission, sender
from objstore_features.replication.sending.compare import REPAIR_MODES, Comparison
from objstore_features.replication.transfers import backlog
from workers.runtime.context import Context
from workers.runtime.registry import handles


@handles(REPLICATION_VERIFY)
def replication_verify(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    link_id, mode, *everything = subject.split(":")
    mode, _, second = mode.partition("@")
    mode, _, user_id = mode.partition("+")
    user_id = everything[1] if everything[1:] else user_id
    since = datetime.fromtimestamp(int(second), UTC) if second else None
    link = Link.objects.filter(id=link_id).first()
    rules = backlog.rules_of(link.bucket_id) if link else None
    if link is None or rules is None:
        return
    if mode == "resync":  # queued by an earlier release, whose resync compared both sides
        backlog.resync(link.bucket_id)
        return
    if not link.is_tracked or Resync.objects.filter(bucket_id=link.bucket_id).exists():
        raise NotYet("waiting for the replication_resync job", after_s=2)
    after, so_far = cursor or ("", {})
    report = Report(**so_far)
    principal = Principal.of_link(link)
    requester = Principal(Delegation(user_id=user_id)) if user_id else None
    try:
        with admission.admitted(link.remote_id, subject), sender.connect(link, principal) as target:
            comparison = Comparison(
                link, rules, target, report, mode, bool(everything), requester, since
            )
            for key in comparison.steps(after):
                yield Step(done=report.compared, cursor=[key, asdict(report)])
    except (AccessDenied, Refused, Unavailable) as error:
        raise GiveUp(reason_of(error)) from error
    Link.objects.filter(id=link.id).update(
        report={"at": clock.now().isoformat(), "repair": mode in REPAIR_MODES, **asdict(report)}
    )
