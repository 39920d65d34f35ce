"""The files of a stopped `objstore server` on several disks, without any data."""

import os
from uuid import uuid4

from objstore_core.base.config import Config
from objstore_site.home import location
from objstore_site.home.contents import KEYS_FILE
from objstore_site.home.drives import remember_drives
from objstore_site.server import directories
from objstore_site.startup.facts import Invocation
from objstore_site.startup.gathering import gather
from storage_nodes.node import added_drives, keyfile, one_drive
from storage_nodes.node.identity import format_drive
from storage_nodes.volumes.mounts import Position

PASSWORD = "a-long-password"


def config_of(home, **variables):
    return Config.from_env(
        {"OBJSTORE_HOME": str(home), "OBJSTORE_ROOT_SECRET_KEY": PASSWORD} | variables
    )


def facts_of(home, drives=(), **variables):
    return gather(config_of(home, **variables), Invocation(command="server", drives=tuple(drives)))


def with_keys(drives):
    for drive in drives:
        (drive / KEYS_FILE).touch()


def stopped_store(root, home=None, *, disks=3, added=(), **recorded):
    """Returns the home and the drives, of which the `added` ones come last."""
    home, named = directories.layout([root / f"disk{number}" for number in range(disks)], home)
    drives = [*(named or [one_drive.drive_path(home)]), *added]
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
    remember_drives(home, named) if named else one_drive.mark(home)
    if added:
        (home / "nodes" / "node-1").mkdir(parents=True)
        added_drives.replace(home / "nodes" / "node-1", list(added))
        recorded["added_drives"] = {"node-1": list(map(str, added))}
    current = location.Location(
        home=Position.of(home),
        database=Position.of(home / "postgresql"),
        drives={str(drive): Position.of(drive) for drive in drives},
        **recorded,
    )
    location.write(home, drives, current)
    return home, drives
