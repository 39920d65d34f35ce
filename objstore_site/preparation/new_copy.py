"""Finds out at a start whether this store is a copy, which must change nothing outside itself."""

from __future__ import annotations

from objstore_core.base import notices
from objstore_core.base.config import Config
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io import strict_paths
from objstore_core.jobs import instance
from objstore_site.preparation import host


def isolate(config: Config, *, actor: str) -> None:
    """Record it if the runner has found the original beside this home."""
    marker = config.home / notices.COPY_FILE
    if not strict_paths.exists(marker):
        return
    start = f"This store is a copy of the one in {marker.read_text()}"
    if not host.is_alone(config):
        raise ConfigurationError(f"{start}, whose other nodes it must not use.")
    instance.mark_copy(f"{start}.", instance.current().generation, actor)
    notices.post(config.home, notices.COPY, None)  # left by release 0.5.0
    if not instance.hold():
        marker.unlink()


def shares_backups(config: Config) -> bool:
    """Whether this running store is a copy whose backups would go to the original's destination."""
    return "backup" in instance.waiting_job_types()
