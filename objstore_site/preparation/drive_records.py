"""Matches this host's drive paths with the database's rows, and changes the rows as planned."""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path

from django.db.models import QuerySet

from objstore_core.base.config import Config
from objstore_core.base.errors import InvalidRequest
from objstore_core.jobs.catalogue import REBALANCE
from objstore_core.jobs.enqueue import enqueue
from objstore_core.tenants import audit
from objstore_features.switching.folders import HIDDEN
from objstore_site.home import location, membership
from objstore_site.hosts.first_credentials import ACTOR
from objstore_site.preparation import host, nodes
from objstore_site.startup import copies, drive_survey, layouts, report
from objstore_site.startup.facts import DriveFacts, DriveState, Facts, Layout
from storage_nodes.cluster import expansion, holds, redundancy, replacement
from storage_nodes.models import Drive, Node
from storage_nodes.node.identity import DriveRefused
from storage_nodes.volumes import probe, system_disk


def follow_new_home(config: Config, facts: Facts) -> None:
    """The drives that were lost with the former home belong inside the new one.

    So do those that a copy lacks.
    """
    configured = [one.path for one in facts.drives]
    for row in _own_rows(config):
        stand_in = copies.stand_in_path(config.home, Path(row.path))
        if stand_in in configured and Path(row.path) not in configured:
            _own_rows(config).filter(pk=row.pk).update(path=str(stand_in))
    if not (facts.home.is_new and facts.recorded):
        return
    for former, relative in facts.recorded.inner_drives().items():
        if former not in configured and config.home / relative in configured:
            _own_rows(config).filter(path=str(former)).update(path=str(config.home / relative))


def add_further(config: Config, paths: Sequence[Path], say: Callable[[str], None]) -> None:
    """Do what `objstore drive add` does, before the nodes run."""
    node = Node.objects.get(name=membership.node_name(config.home))
    for path in paths:
        try:
            drive = expansion.add_directory(node, path, 1)
        except (DriveRefused, OSError) as error:
            raise InvalidRequest(f"{path} cannot be a drive. {error}") from None
        audit.record(ACTOR, "drive.add", str(drive.pk), path=str(path), group=drive.group)
        say(f"Added {path} as drive {drive.pk}.")
        named = path.parents[1] if path.parent.name == HIDDEN else path.parent
        if warning := system_disk.warning(named):
            say(system_disk.joined([warning]))
    enqueue(REBALANCE, detail={"full": True})


def match(config: Config, facts: Facts) -> Facts:
    """The facts with the drives as they are now, and with what the database knows of each."""
    found = drive_survey.take(config, (), None).drives
    rows = list(_own_rows(config))
    present = [one.path for one in found if one.state is DriveState.PRESENT]
    paths = dict(nodes.identities(present, config))
    by_path = {paths[row.uuid]: row for row in rows if row.uuid in paths}
    absent = [row for row in rows if row.uuid not in paths and _is_expected(row)]
    expected = {Path(row.path): row for row in sorted(absent, key=_claim_to_path)}
    drives = []
    for drive in found:
        if row := by_path.get(drive.path):
            drive = replace(drive, was_replaced=replacement.was_replaced(row))
        drives.append(_with_row(drive, row or expected.get(drive.path)))
        expected.pop(drive.path, None)
    if forgotten := _forgotten(config, list(expected.values())):
        facts = replace(facts, corrected_layout=_layout_with(config, forgotten))
    drives += [
        _with_row(drive_survey.unlisted(config.home, path), row)
        for path, row in expected.items()
        if row.state != Drive.State.REMOVED and row not in forgotten
    ]
    others = Drive.objects.exclude(state=Drive.State.REMOVED).exclude(pk__in=_own_rows(config))
    return replace(facts, drives=tuple(drives)).with_database(
        other_drives=others.count(), refuses_requests=holds.refuses_requests()
    )


def report_missing(drives: Sequence[DriveFacts], say: Callable[[str], None]) -> None:
    """Name each with its cause and remedy."""
    for drive in drives:
        if drive.state is DriveState.NOT_NAMED:
            say(
                f"Drive {drive.number} at {drive.path} is missing. {report.describe_drive(drive)}"
                f" If the drive is lost, run `objstore drive remove {drive.number}`."
            )
        elif not drive.is_removed:
            is_empty = drive.state in (DriveState.ABSENT, DriveState.EMPTY_DISK)
            say(_advice(drive, "" if is_empty else report.describe_drive(drive)))


def replace_lost(drives: Sequence[DriveFacts], say: Callable[[str], None]) -> None:
    """Format their empty disks. One that cannot be formatted yet stays as it is."""
    for drive in drives:
        try:
            new = replacement.replace(_row(drive), actor=ACTOR)
            say(f"The empty disk at {drive.path} replaces drive {drive.number} as drive {new.pk}.")
        except InvalidRequest as error:
            say(_advice(drive, f"{error.message}."))


def take_back(drives: Sequence[DriveFacts], say: Callable[[str], None]) -> None:
    """Put them into service again."""
    for drive in drives:
        stand_ins = replacement.take_back(_row(drive), drive.path, actor=ACTOR)
        say(f"Drive {drive.number} is back at {drive.path}, and is used again.")
        for number in filter(redundancy.needing, stand_ins):
            say(
                f"Some objects cannot be read without drive {number}, which stood in for it. Keep"
                " that drive, mount it at another path, and run `objstore drive add PATH`."
            )


def _forgotten(config: Config, unlisted: Sequence[Drive]) -> list[Drive]:
    """The drives that this very home last used, that are in place, and that an older list lacks."""
    recorded = location.read(config.home) if unlisted else None
    if recorded is None or recorded.home.path != os.path.realpath(config.home):
        return []
    paths = probe.responsive(recorded.outer_drives())
    return [
        row
        for row in unlisted
        if row.state not in (Drive.State.REMOVED, Drive.State.GONE)
        and Path(row.path) in paths
        and location.drive_of(Path(row.path)) == str(row.uuid)
    ]


def _layout_with(config: Config, rows: Sequence[Drive]) -> Layout:
    layout, recorded = layouts.read(config.home), location.read(config.home)
    for row in rows:
        if recorded and Path(row.path) in recorded.named_drives():
            layout = replace(layout, named=(*layout.named, Path(row.path)))
        else:
            layout = layouts.with_added(layout, [Path(row.path)], row.node.name)
    return layout


def _own_rows(config: Config) -> QuerySet[Drive]:
    return Drive.objects.filter(node__name__in=host.node_names(config))


def _is_expected(row: Drive) -> bool:
    """A drive that was removed after a failure is still replaced by an empty disk at its path."""
    return row.state != Drive.State.REMOVED or bool(row.gone_since and not row.draining)


def _claim_to_path(row: Drive) -> tuple[bool, bool, int]:
    return row.state != Drive.State.REMOVED, row.state != Drive.State.GONE, row.pk


def _with_row(drive: DriveFacts, row: Drive | None) -> DriveFacts:
    if row is None:
        return replace(drive, was_used=False)
    return replace(drive, was_used=True, number=row.pk, is_removed=row.state == Drive.State.REMOVED)


def _row(drive: DriveFacts) -> Drive:
    assert drive.number is not None
    return Drive.objects.get(pk=drive.number)


def _advice(drive: DriveFacts, reason: str) -> str:
    assert drive.number is not None
    return " ".join(replacement.advice(drive.number, str(drive.path), Drive.State.GONE, reason))
