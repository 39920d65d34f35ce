"""The merge and the rebuild that the primary of a highly available cluster runs by itself."""

from __future__ import annotations

import signal
from collections.abc import Callable
from contextlib import suppress

from django.db import Error, connections

from objstore_core.base import notices
from objstore_core.base.errors import StoreError
from objstore_core.base.version import CONFLICT
from objstore_core.django_helpers import statements
from objstore_site.failover import damage_mark
from objstore_site.failover.client import Agents, primary_of
from objstore_site.failover.merge_trigger import Attempt, rebuild_subject
from objstore_site.failover.reports import CANNOT_PAUSE, outdated_hosts, read_view
from objstore_site.failover.site import Site
from objstore_site.recovery import gate, lost_database
from objstore_site.recovery.cluster import FromOwnCopy, flush_journal, salvaging
from objstore_site.recovery.lost_database import Source, Survey
from objstore_site.system.waiting import NotInTime, wait_until
from storage_nodes.cluster import holds, upgrades
from storage_nodes.models import DriveCoverage

_PRIMARY_WITHIN_S = 240.0
_MERGED_JOURNALS = """
SELECT count(DISTINCT (digests -> 'lineage', digests -> 'last')) FROM diverged_row
 WHERE operation = 'source'
"""
_WAS_JUST_REBUILT = """
SELECT true FROM database_history
 WHERE cause = 'rebuild' AND began BETWEEN now() - interval '1 day' AND now() LIMIT 1
"""


def merge(survey: Survey, say: Callable[[str], None]) -> None:
    """Merge if that is safe and has not been tried, or else post a notice. Hold the merge lock."""
    site, last = survey.site, Attempt.read(survey.site)
    if last.is_unfinished and survey.roster.recovering == site.name:
        lost_database.abandon(survey)
        Attempt(last.subject).write(site)
        return
    primary = primary_of(survey.roster, survey.reports)
    if primary is None or primary.name != site.name:
        return
    if damage_mark.read(site, survey.roster.epoch):
        _rebuild(survey, say)
        return
    if not holds.refuses_requests() or holds.current().damage:
        return
    subject = _newer_journals()
    if outdated := outdated_hosts(survey.reports):
        problem = f"A merge must wait until these hosts are upgraded: {', '.join(outdated)}."
        _post(site, problem, "Upgrade them one at a time, without waiting for `/ready`.")
    elif subject == last.subject:
        _post(site, f"The automatic merge did not succeed; see {site.home.logs}/reconcile.log.")
    elif obstacle := _obstacle(survey):
        _post(site, f"The automatic merge is waiting. {obstacle}")
    elif obstacle := Agents(site).obstacle_to_pause(survey.reports):
        _post(site, f"The automatic merge is waiting. {obstacle}", "It then starts by itself.")
    else:
        source = FromOwnCopy(options=["--automatic"])
        flush_journal()
        _run(survey, subject, source, say)
        say(source.report)
        wait_for_primary(site)


def _rebuild(survey: Survey, say: Callable[[str], None]) -> None:
    """Replace the damaged primary, if its agent has decided that."""
    site, subject = survey.site, rebuild_subject(survey.roster)
    view = read_view(site.home.path)
    if not (view and view.wants_rebuild) or survey.missing or Attempt.read(site).subject == subject:
        return
    with suppress(Error):  # that table may be the damaged one
        if statements.one(_WAS_JUST_REBUILT):
            say("The database is damaged again within a day of its rebuild. Check the hardware.")
            Attempt(subject).write(site)
            return
    _run(survey, subject, lost_database.from_journal([]), say, salvaging(say))
    wait_for_primary(site)


def _newer_journals() -> str:
    ahead = DriveCoverage.objects.filter(pk__in=holds.current().ahead).order_by("pk")
    subject = " ".join(f"{one.pk}:{one.lineage}" for one in ahead)
    # A drive that missed a recovery may need one merge for its mark, and another for its files.
    if any(one.journal_number is not None for one in ahead):
        return f"{subject} after {statements.one(_MERGED_JOURNALS)}"
    return subject


def _obstacle(survey: Survey) -> str:
    roster = survey.roster
    absent = [host.name for host in survey.missing]
    absent += [name for name, one in survey.reports.items() if one.roster.epoch != roster.epoch]
    if absent:
        return f"These hosts have not returned: {', '.join(absent)}."
    if waiting := [name for name, one in survey.reports.items() if one.awaits_comparison]:
        return (
            f"These standbys may have more changes, and are compared first: {', '.join(waiting)}."
        )
    if roster.recovering:
        return f"A recovery has begun on {roster.recovering}."
    if any(one.is_failover_paused for one in survey.reports.values()):
        return "Failover is paused for maintenance."
    try:
        upgrades.require_on_all_hosts(CONFLICT, "would serve a bucket that has a conflict")
    except StoreError as error:
        return error.message
    return ""


def _run(
    survey: Survey,
    subject: str,
    source: Source,
    say: Callable[[str], None],
    salvage: Source | None = None,
) -> None:
    site = survey.site
    notices.post(site.home.path, notices.RECOVERY, None)
    connections.close_all()
    Attempt(subject, is_unfinished=True).write(site)
    # A service manager that stops this host must not leave the others paused.
    handler = signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        lost_database.recover(survey, source, say, salvage=salvage)
    except StoreError as error:
        # Before a merge, requests are refused anyway, so another pause costs nothing.
        was_not_paused = isinstance(error.__cause__, NotInTime) and salvage is None
        if was_not_paused or error.message == gate.FAILED_OVER or CANNOT_PAUSE in error.message:
            subject = ""  # nothing was tried
        raise
    except KeyboardInterrupt:
        subject = ""  # it has not failed, so the next start tries again
        raise
    finally:
        signal.signal(signal.SIGTERM, handler)
        Attempt(subject).write(site)


def wait_for_primary(site: Site) -> None:
    """Give the hosts time to start again after a merge."""

    def has_primary() -> bool:
        survey = Survey.take(site)
        return primary_of(survey.roster, survey.reports) is not None

    with suppress(NotInTime):
        wait_until(has_primary, what="a primary", timeout_s=_PRIMARY_WITHIN_S, every_s=1)


def _post(site: Site, problem: str, fix: str = "") -> None:
    fix = fix or f"To merge now, run `objstore reconcile --yes` on {site.name}."
    notices.post(site.home.path, notices.RECOVERY, notices.Notice(problem, fix, is_critical=True))
