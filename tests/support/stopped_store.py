"""The files of a stopped `objstore server` on several disks, without any data."""

import os
from uuid import uuid4

from objstore_core.base.config import Config
from objstore_site.home import location
from objstore_site.home.drives import remember_drives
from objstore_site.server import directories
from storage_nodes.node import keyfile
from storage_nodes.node.identity import format_drive
from storage_nodes.volumes.mounts import Position

PASSWORD = "a-long-password"


def config_of(home, **variables):
    return Config.from_env(
        {"OBJSTORE_HOME": str(home), "OBJSTORE_ROOT_SECRET_KEY": PASSWORD} | variables
    )


def stopped_store(root, home=None, **recorded):
    """Returns the home and the drives."""
    home, drives = directories.layout([root / f"disk{number}" for number in range(3)], home)
    cluster = uuid4()
    keyfile.create(home / "keys" / "node.key", cluster)
    (home / "keys" / "master.key").write_text(os.urandom(32).hex())
    (home / "run").mkdir()
    (home / "postgresql" / "global").mkdir(parents=True)
    for name in ("PG_VERSION", "global/pg_control"):
        (home / "postgresql" / name).touch()
    (home / "postgresql" / "postmaster.opts").write_text(f'postgres "-D" "{home}/postgresql" "-c"')
    for drive in drives:
        format_drive(drive, cluster)
        (drive / "journal").mkdir()
        (drive / "journal" / "file").touch()
    remember_drives(home, drives)
    current = location.Location(
        home=Position.of(home),
        database=Position.of(home / "postgresql"),
        drives={str(drive): Position.of(drive) for drive in drives},
        **recorded,
    )
    location.write(home, drives, current)
    return home, drives
