"""Makes commits wait for a standby even while Patroni names none.

Patroni's `postgresql.conf` includes `postgresql.base.conf`, so a setting there applies whenever
Patroni drops `synchronous_standby_names`. It depends neither on `synchronous_mode_strict` nor on
`patroni_main.py`, so `succession.py` can rely on it.
"""

from __future__ import annotations

import signal
from contextlib import suppress
from pathlib import Path

import psutil

from objstore_core.base.io.files import replace_durably
from objstore_site.embedded.postgres import EmbeddedPostgres
from objstore_site.failover.site import Site

_SETTING = b"synchronous_standby_names = 'ANY 1 (*)'  # set by objstore\n"


def is_enforced(site: Site) -> bool:
    return _SETTING in _settings(site)


def enforce(site: Site, *, is_on: bool) -> None:
    """Add or remove the setting. A running server reads it at once."""
    text = _settings(site)
    if not text or (_SETTING in text) == is_on:
        return
    text = text.replace(_SETTING, b"").rstrip(b"\n") + b"\n" + (_SETTING if is_on else b"")
    replace_durably(_file(site), text.decode(errors="replace"), like=_file(site).stat())
    with suppress(psutil.Error):
        if server := EmbeddedPostgres(site.home.database, site.postgres_sockets).postmaster():
            server.send_signal(signal.SIGHUP)


def _settings(site: Site) -> bytes:
    """Empty until Patroni has made the file."""
    try:
        return _file(site).read_bytes()
    except FileNotFoundError:
        return b""


def _file(site: Site) -> Path:
    return site.home.database / "postgresql.base.conf"
