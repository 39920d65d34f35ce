"""Keeps a copy from changing the original's tiers, replicas and backups."""

from __future__ import annotations

from objstore_core.base import notices
from objstore_core.base.config import Config
from objstore_core.base.errors import ConfigurationError
from objstore_core.django_helpers import statements
from objstore_core.jobs import control
from objstore_core.jobs.models import JobFamily
from objstore_site.preparation import host

# The job types that write to other systems, by a query for whether the store has such a system.
_JOB_TYPES = {
    "storage_class WHERE backend <> ''": ("transition", "collect_remote", "scrub_remote"),
    "remote": ("replicate", "replication_verify", "replication_catch_up"),
    "event_target": ("deliver", "audit"),
    "cdn": ("cdn_purge",),
    "backup_settings": ("backup", "backup_wal"),
}


def isolate(config: Config, *, actor: str) -> None:
    """Pause those job types, if this home is a copy. A restore may have resumed them."""
    marker = config.home / notices.COPY_FILE
    if not marker.exists():
        return
    start = f"This store is a copy of the one in {marker.read_text()}"
    if not host.is_alone(config):
        raise ConfigurationError(f"{start}, whose other nodes it must not use.")
    paused = set() if config.backup.destination == "drives" else {*_JOB_TYPES["backup_settings"]}
    for rows, names in _JOB_TYPES.items():
        if statements.one(f"SELECT EXISTS (SELECT FROM {rows})"):
            paused.update(names)
    for name in sorted(paused):
        control.pause_family(name, actor)
    if paused:
        notice = notices.Notice(
            f"{start}, so the jobs that would change that store's tiers, replicas, targets or"
            " backups are paused.",
            "If it replaces that store, run `objstore jobs resume --family TYPE` for each of"
            f" {', '.join(sorted(paused))}.",
        )
        notices.post(config.home, notices.COPY, notice)
    else:
        marker.unlink()


def shares_backups(config: Config) -> bool:
    """Whether this running store is a copy whose backups would go to the original's destination."""
    is_copy = notices.COPY in notices.read(config.home)
    return is_copy and JobFamily.objects.filter(name="backup", paused=True).exists()
