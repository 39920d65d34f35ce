"""A start command and a systemd unit that name this host's cluster, and so never found another."""

from __future__ import annotations

import pwd
import shlex
import sys

from objstore_core.base.config import Config
from objstore_core.base.errors import ConfigurationError
from objstore_site.home import location, membership
from objstore_site.system.installation import REPOSITORY

_UNIT = """\
[Unit]
Description=objstore, a host of the cluster {cluster}
After=network-online.target postgresql.service redis-server.service redis.service patroni.service
Wants=network-online.target
StartLimitIntervalSec=0

[Service]
User={user}
WorkingDirectory={directory}
EnvironmentFile=-/etc/objstore/environment
Environment=MALLOC_ARENA_MAX=2 MALLOC_MMAP_THRESHOLD_=262144 MALLOC_TRIM_THRESHOLD_=1048576
ExecStart={command}
Restart=always
RestartSec=1
KillMode=mixed
TimeoutStopSec=180
LimitNOFILE=65536
NoNewPrivileges=true
ProtectSystem=full

[Install]
WantedBy=multi-user.target"""
# See "Command lines" in systemd.service(5).
_ESCAPES = str.maketrans({"\\": "\\\\", '"': '\\"', "\n": "\\n", "%": "%%", "$": "$$"})


def for_shell(config: Config) -> str:
    """The command, quoted."""
    return shlex.join(["objstore", "run", *_flags(config)])


def unit(config: Config) -> str:
    """It runs this installation, as the owner of the home's keys."""
    words = [sys.executable, "-m", "objstore_site.local", *_flags(config)]
    owner = (config.home / "keys").stat().st_uid
    return _UNIT.format(
        cluster=words[-1],
        user=next((one.pw_name for one in pwd.getpwall() if one.pw_uid == owner), owner),
        directory=str(REPOSITORY).replace("%", "%%"),
        command=" ".join(f'"{word.translate(_ESCAPES)}"' for word in words),
    )


def _flags(config: Config) -> list[str]:
    cluster = location.cluster_of(config.nodes.key_file)
    if cluster is None or membership.read(config.home) is None:
        raise ConfigurationError("This host has neither joined a cluster nor started one yet.")
    return ["--home", str(config.home), "--cluster-id", cluster]
