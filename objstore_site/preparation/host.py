"""What a start reads from this host's drives and leaves on them: keys, marks and the location."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path
from urllib.parse import quote

from django.db import connection
from django.db.models.functions import Now

from objstore_core.base import notices
from objstore_core.base.config import Config
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io import strict_paths
from objstore_core.jobs.models import Job
from objstore_site.home import location, membership, record
from objstore_site.home.directory import Home
from objstore_site.home.drives import all_drives, present_drives
from objstore_site.keys import evidence, on_drives, resealing
from objstore_site.preparation.recognition import recognize_drives
from objstore_site.recovery import comparison
from objstore_site.startup.facts import Comparison
from storage_nodes.cluster import holds
from storage_nodes.journal.rebuild.directories import open_all
from storage_nodes.models import Drive
from storage_nodes.node import added_drives, spare_identity
from storage_nodes.volumes.mounts import Position

_NEWER_KEYS = notices.Notice(
    "Some secrets need a master key that this home lacks. The drives may have it.",
    "Start once with the root password or passphrase that the store last had.",
    is_critical=True,
)


def fetch_keys(config: Config, drives: Sequence[Path], say: Callable[[str], None]) -> None:
    """Take from the drives the keys that a lost, outdated or damaged home lacks."""
    renewed = on_drives.fetch(config, drives, evidence.from_database)
    if location.formatted(drives) and not location.formatted(drives, config.nodes.key_file):
        raise ConfigurationError(
            f"{config.nodes.key_file} and the drives belong to different stores. Mount this home's"
            " drives, or restore the key with `objstore keys import FILE`."
        )
    if renewed:
        names = ", ".join(file.name for file in renewed)
        say(f"The home lacked keys, which were taken from the drives. Renewed: {names}.")
    elif on_drives.is_enabled(config) and on_drives.has_unknown_copy(config, drives):
        say(
            "Some drives have the keys under another secret than this home last used. If the"
            " master key is refused, start with the store's latest root password or passphrase."
        )


def is_embedded(config: Config, url: str) -> bool:
    """Whether the URL is that of a server which this home runs."""
    return f"{quote(str(Home(config.home).sockets()))}/" in url


def is_alone(config: Config) -> bool:
    """Whether this home has all nodes of its store."""
    in_use = Drive.objects.exclude(state=Drive.State.REMOVED)
    others = in_use.exclude(node__name__in=node_names(config))
    return membership.read(config.home) is None and not others.exists()


def compare(config: Config, drives: Sequence[Path]) -> Comparison:
    """How the migrated database relates to these drives."""
    if not is_alone(config):
        return Comparison.HAS_OTHER_HOSTS
    if comparison.is_database_empty(connection.connection):
        return Comparison.EMPTY
    known = set(Drive.objects.exclude(state=Drive.State.REMOVED).values_list("uuid", flat=True))
    directories = [one for one in open_all(drives)[0] if one.drive in known]
    checks = (comparison.drives_have_more, comparison.database_has_more)
    differs = any(check(connection.connection, directories) for check in checks)
    return Comparison.DIFFERS if differs else Comparison.MATCHES


def release_jobs(config: Config) -> None:
    """At a single host's start, no job is still queued in Redis or running from the last run.

    They would otherwise wait for their time-outs, and the journal with them.
    """
    if is_embedded(config, config.redis.url) and is_alone(config):
        Job.objects.filter(state="ready", sent_at__isnull=False).update(sent_at=None)
        Job.objects.filter(state="leased").update(lease_until=Now())


def save(config: Config, certificates: str) -> None:
    """Leave the keys and the store's location on the drives, unless these have newer ones."""
    if holds.current().ahead:
        return
    home, drives = Home(config.home), present_drives(config)
    recognize_drives(drives)
    _keep_spare_identities(drives)
    last = location.newest([home.path, *drives])
    named = set(map(str, all_drives(home.path)))
    positions = {path: one for path, one in (last.drives if last else {}).items() if path in named}
    added = {
        state.name: added_drives.read(state) for state in strict_paths.glob(home.path, "nodes/*/")
    }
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
        certificates=certificates,
        ignores_variables=record.is_marked(home.path),
        keys_on_drives=on_drives.choice(config, drives),
        has_other_hosts=not is_alone(config),
    )
    are_newer = on_drives.has_unknown_copy(config, drives) and resealing.count()["unreadable"]
    notice = (
        _NEWER_KEYS if are_newer else on_drives.maintain(config, drives, evidence.from_database)
    )
    notices.post(home.path, notices.KEYS, notice)
    location.write(home.path, drives, current)  # last, because `drive add` waits for it


def _keep_spare_identities(drives: Sequence[Path]) -> None:
    in_use = Drive.objects.exclude(state=Drive.State.REMOVED)
    known = set(map(str, in_use.values_list("uuid", flat=True)))
    for drive in drives:
        if location.drive_of(drive) in known:
            spare_identity.keep(drive)


def node_names(config: Config) -> list[str]:
    """The nodes that this home may run."""
    numbers = range(1, config.cluster.nodes + 1)
    return [membership.node_name(config.home, number) for number in numbers]
