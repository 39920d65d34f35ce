"""Writes the golden store of release afb25c72, for `tests/cluster/test_upgrade_afb25c72.py`.

Run it in a checkout of that release, with `slapd` installed and ports outside 12000 to 30000:

    PYTHONPATH=. python /path/to/write_store_afb25c72.py store-afb25c72.tar.xz FIRST_PORT

The store has the contents of the store of 64b3c7ce, but is a single host with one drive,
compression and keys on the drive. One storage class keeps three copies, for which the release adds
directories beside the drive. What needs a second host or cell is left out.
"""

import json
import random
import sys
import tarfile
import tempfile
from pathlib import Path

from objstore_site.server import record
from storage_nodes.node import one_drive
from tests.golden import write_store_64b3c7ce as previous
from tests.support.local_store import LocalStore, wait_for

ROOT_KEY = {
    "OBJSTORE_ROOT_ACCESS_KEY": "golden-root",
    "OBJSTORE_ROOT_SECRET_KEY": "a-throwaway-root-password",
}
SETTINGS = {
    **previous.previous.SETTINGS,
    **ROOT_KEY,
    # A base backup on the drive would make the archive much larger.
    "OBJSTORE_BACKUP_ENABLED": "false",
}
SEGMENTS = """
SELECT s.stored_size IS NOT NULL OR s.is_incompressible FROM segment s
  JOIN extent e ON e.segment_id = s.id JOIN version v ON v.id = e.version_id
  JOIN bucket b ON b.id = v.bucket_id WHERE b.name = 'compressed'
"""


def compressible_objects(store):
    """Write small objects that share a pack, and a large one with segments of its own."""
    store.manage("cluster", "compression", "on")
    writer = previous.previous.Writer(store)
    writer.bucket("compressed")
    for key, lines in (("small", 100), ("medium", 20_000), ("large", 600_000)):
        writer.put("compressed", key, lines)
    # xz finds the repetition, but it is further apart than a frame is long.
    noise = random.Random(0).randbytes(70_000) * 10
    writer.s3.put_object(Bucket="compressed", Key="noise", Body=noise)
    return writer.objects


def main(archive, first_port):
    with tempfile.TemporaryDirectory(prefix="objstore-golden-") as directory:
        home = Path(directory)
        home.chmod(0o755)
        record.create(home, [])
        one_drive.mark(home)
        store = LocalStore(home, SETTINGS)
        store._ports = list(range(int(first_port), int(first_port) + 8))
        store.enable_swift()
        try:
            store.start()
            objects = compressible_objects(store)
            expected = previous.fill(store, int(first_port) + 8)
            wait_for(lambda: set(store.sql(SEGMENTS)) == {(True,)}, "compression", within_s=300)
            expected["objects"] += objects
            expected["root_key"] = ROOT_KEY
            (home / "expected.json").write_text(json.dumps(expected, indent=2))
            previous.dump_database(store)
        finally:
            store.kill_everything()
        with tarfile.open(archive, "w:xz") as tar:
            for name in [*previous.ARCHIVED, one_drive.FILE, "location.json"]:
                tar.add(home / name, name)


if __name__ == "__main__":
    main(*sys.argv[1:])
