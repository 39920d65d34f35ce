"""The merge that the primary of a highly available cluster runs while requests are refused."""

from __future__ import annotations

import signal
from collections.abc import Callable
from contextlib import suppress

from django.db import connections

from objstore_core.base import notices
from objstore_core.base.errors import StoreError
from objstore_core.base.version import CONFLICT
from objstore_site.failover.client import primary_of
from objstore_site.failover.merge_trigger import Attempt
from objstore_site.failover.site import Site
from objstore_site.recovery import lost_database
from objstore_site.recovery.cluster import FromOwnCopy, flush_journal
from objstore_site.recovery.lost_database import Survey
from objstore_site.system.waiting import NotInTime, wait_until
from storage_nodes.cluster import holds, upgrades
from storage_nodes.models import DriveCoverage

_PRIMARY_WITHIN_S = 240.0


def merge(survey: Survey, say: Callable[[str], None]) -> None:
    """Merge if that is safe and has not been tried, or else post a notice. Hold the merge lock."""
    site, last = survey.site, Attempt.read(survey.site)
    if last.is_unfinished and survey.roster.recovering == site.name:
        lost_database.abandon(survey)
        Attempt(last.subject).write(site)
        return
    primary = primary_of(survey.roster, survey.reports)
    if primary is None or primary.name != site.name or not holds.refuses_requests():
        return
    if holds.current().damage:
        return
    subject = _newer_journals()
    if subject == last.subject:
        _post(site, f"The automatic merge did not succeed; see {site.home.logs}/reconcile.log.")
    elif obstacle := _obstacle(survey):
        _post(site, f"The automatic merge is waiting. {obstacle}")
    else:
        _run(survey, subject, say)


def _newer_journals() -> str:
    ahead = DriveCoverage.objects.filter(pk__in=holds.current().ahead).order_by("pk")
    return " ".join(f"{one.pk}:{one.lineage}" for one in ahead)


def _obstacle(survey: Survey) -> str:
    roster = survey.roster
    absent = [host.name for host in survey.missing]
    absent += [name for name, one in survey.reports.items() if one.roster.epoch != roster.epoch]
    if absent:
        return f"These hosts have not returned: {', '.join(absent)}."
    if roster.recovering:
        return f"A recovery has begun on {roster.recovering}."
    if any(one.is_failover_paused for one in survey.reports.values()):
        return "Failover is paused for maintenance."
    try:
        upgrades.require_on_all_hosts(CONFLICT, "would serve a bucket that has a conflict")
    except StoreError as error:
        return error.message
    return ""


def _run(survey: Survey, subject: str, say: Callable[[str], None]) -> None:
    site, source = survey.site, FromOwnCopy(options=["--automatic"])
    notices.post(site.home.path, notices.RECOVERY, None)
    flush_journal()
    connections.close_all()
    Attempt(subject, is_unfinished=True).write(site)
    # A service manager that stops this host must not leave the others paused.
    handler = signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        lost_database.recover(survey, source, say)
    except KeyboardInterrupt:
        subject = ""  # it has not failed, so the next start tries again
        raise
    finally:
        signal.signal(signal.SIGTERM, handler)
        Attempt(subject).write(site)
    say(source.report)
    wait_for_primary(site)


def wait_for_primary(site: Site) -> None:
    """Give the hosts time to start again after a merge."""

    def has_primary() -> bool:
        survey = Survey.take(site)
        return primary_of(survey.roster, survey.reports) is not None

    with suppress(NotInTime):
        wait_until(has_primary, what="a primary", timeout_s=_PRIMARY_WITHIN_S, every_s=1)


def _post(site: Site, problem: str) -> None:
    fix = f"To merge now, run `objstore reconcile --yes` on {site.name}."
    notices.post(site.home.path, notices.RECOVERY, notices.Notice(problem, fix, is_critical=True))
