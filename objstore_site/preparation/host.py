"""What the runner's preparation does for this host's disks, at a start and when they change."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from pathlib import Path
from urllib.parse import quote

from django.db.models.functions import Now

from objstore_core.base import notices
from objstore_core.base.config import Config, environment
from objstore_core.base.db.conninfo import Connection
from objstore_core.base.errors import InvalidRequest
from objstore_core.jobs.models import Job
from objstore_site.home import contents, location, membership, record
from objstore_site.home.directory import Home
from objstore_site.home.drives import all_drives, present_drives
from objstore_site.keys import on_drives, resealing
from objstore_site.recovery import comparison
from objstore_site.startup import watching
from storage_nodes.cluster import holds, replacement
from storage_nodes.journal.rebuild.directories import open_all
from storage_nodes.models import Drive
from storage_nodes.node import added_drives
from storage_nodes.volumes import mounts, probe
from storage_nodes.volumes.mounts import Position

_NEWER_KEYS = notices.Notice(
    "Some secrets need a master key that this home lacks. The drives may have it.",
    "Start once with the root password or passphrase that the store last had.",
    is_critical=True,
)


def restore_home(config: Config, given: Sequence[Path]) -> Iterator[str]:
    """Take from the drives what a lost or outdated home lacks, and say what that was."""
    drives = present_drives(config, given)
    if on_drives.fetch(config, drives):
        yield "The home lacked keys, which were taken from the drives."
    elif on_drives.is_enabled(config) and on_drives.has_unknown_copy(config, drives):
        yield (
            "Some drives have the keys under another secret than this home last used. If the"
            " master key is refused, start with the store's latest root password or passphrase."
        )
    theirs, own = location.newest(present_drives(config, given)), location.read(config.home)
    if theirs is None or (own and own.generation >= theirs.generation):
        return
    # The recorded paths of a copy's drives are those of the original.
    if any(str(path) in theirs.drives for path in drives):
        for node, paths in theirs.added_drives.items():
            state = config.home / "nodes" / Path(node).name
            state.mkdir(parents=True, exist_ok=True)
            added_drives.replace(state, [*added_drives.read(state), *map(Path, paths)])


def is_embedded(config: Config, url: str) -> bool:
    """Whether the URL is that of a server which this home runs."""
    return f"{quote(str(Home(config.home).sockets()))}/" in url


def is_alone(config: Config) -> bool:
    """Whether this home has all nodes of its store."""
    others = Drive.objects.exclude(state=Drive.State.REMOVED).exclude(node__name__in=_nodes(config))
    return membership.read(config.home) is None and not others.exists()


def needs_recovery(config: Config, connection: Connection, drives: Sequence[Path]) -> bool:
    """Whether the database and the drives differ in a way that a start may put right."""
    if config.database.serve_outdated or not is_alone(config):
        return False
    recorded, is_own = location.newest(drives), is_embedded(config, config.database.url)
    if recorded and (recorded.has_other_hosts or (is_own and recorded.database_server)):
        return False
    directories = open_all(drives)[0]
    if comparison.is_database_empty(connection):
        # Otherwise the store's real database may be elsewhere, or on a disk that is not mounted.
        was_embedded = recorded is not None or any(config.home.glob("postgresql.*"))
        return is_own and was_embedded and any(one.journal() for one in directories)
    known = set(Drive.objects.exclude(state=Drive.State.REMOVED).values_list("uuid", flat=True))
    directories = [one for one in directories if one.drive in known]
    checks = (comparison.drives_have_more, comparison.database_has_more)
    return any(check(connection, directories) for check in checks)


def take_in_new_disks(config: Config, *, actor: str) -> Iterator[str]:
    """Replace each lost drive whose path is on an empty disk, and name the other missing ones."""
    in_use = Drive.objects.exclude(state=Drive.State.REMOVED)
    own = _drives_by_path(config)
    removed = [one for one in own.values() if one.state == Drive.State.REMOVED]
    failures = probe.failures(own)
    present = location.formatted(own.keys() - failures.keys(), config.nodes.key_file)
    missing = {path: drive for path, drive in own.items() if path not in present}
    recorded = location.newest([config.home, *present])
    # If most disks are empty, the wrong volumes were mounted, and new data must not go there.
    may_replace = 2 * len(missing) <= in_use.count() + len(removed) and not holds.refuses_requests()
    run = Home(config.home).run
    for name in (watching.MISSING_FILE, watching.RETRY_FILE):
        (run / name).unlink(missing_ok=True)
    for path, drive in missing.items():
        before = recorded.drives.get(str(path)) if recorded else None
        reason = f"{failures[path]}." if path in failures else ""
        if not reason and before and before.is_unmounted():
            reason = f"Its disk is not mounted at {before.mount}."
        if not reason and may_replace and _is_new_disk(config.home, path, before):
            try:
                new = replacement.replace(drive, actor=actor)
                yield f"The empty disk at {path} replaces drive {drive.pk} as drive {new.pk}."
                continue
            except InvalidRequest as error:
                reason = f"{error.message}."
                (run / watching.RETRY_FILE).touch()
        (run / watching.MISSING_FILE).touch()
        if drive.state == Drive.State.REMOVED:
            continue
        yield " ".join(replacement.advice(drive.pk, drive.path, Drive.State.GONE, reason))


def release_jobs(config: Config) -> None:
    """At a single host's start, no job is still queued in Redis or running from the last run.

    They would otherwise wait for their time-outs, and the journal with them.
    """
    if is_embedded(config, config.redis.url) and is_alone(config):
        Job.objects.filter(state="ready", sent_at__isnull=False).update(sent_at=None)
        Job.objects.filter(state="leased").update(lease_until=Now())


def save(config: Config) -> None:
    """Leave the keys and the store's location on the drives, unless these have newer ones."""
    if holds.current().ahead:
        return
    home, drives = Home(config.home), present_drives(config)
    last = location.newest([home.path, *drives])
    named = set(map(str, all_drives(home.path)))
    positions = {path: one for path, one in (last.drives if last else {}).items() if path in named}
    added = {state.name: added_drives.read(state) for state in home.path.glob("nodes/*/")}
    database, redis = (
        "" if is_embedded(config, url) or membership.read(home.path) else location.server_id(url)
        for url in (config.database.url, config.redis.url)
    )
    current = location.Location(
        home=Position.of(home.path),
        database=Position.of(home.database_entry),
        drives=positions | {str(path): Position.of(path) for path in drives},
        added_drives={node: list(map(str, paths)) for node, paths in added.items() if paths},
        database_server=database,
        redis_server=redis,
        certificates=environment().get(location.CERTIFICATES_VARIABLE, ""),
        ignores_variables=(home.path / record.FILE).exists(),
        has_other_hosts=not is_alone(config),
    )
    location.write(home.path, drives, current)
    are_newer = on_drives.has_unknown_copy(config, drives) and resealing.count()["unreadable"]
    notice = _NEWER_KEYS if are_newer else on_drives.maintain(config, drives)
    notices.post(home.path, notices.KEYS, notice)


def _drives_by_path(config: Config) -> dict[Path, Drive]:
    """The drives in use, and those that were removed after a failure but are still configured."""
    rows = Drive.objects.filter(node__name__in=_nodes(config)).order_by("pk")
    newest = {
        Path(one.path): one for one in rows.filter(path__in=map(str, all_drives(config.home)))
    }
    failed = {path: one for path, one in newest.items() if one.gone_since and not one.draining}
    return failed | {Path(one.path): one for one in rows.exclude(state=Drive.State.REMOVED)}


def _is_new_disk(home: Path, path: Path, before: Position | None) -> bool:
    if home == path.with_name(contents.HOME):  # the home shows that this disk is the right one
        return set(os.listdir(path.parent)) <= {contents.HOME, "lost+found"}
    return mounts.is_on_empty_disk(path, before)


def _nodes(config: Config) -> list[str]:
    numbers = range(1, config.cluster.nodes + 1)
    return [membership.node_name(config.home, number) for number in numbers]
