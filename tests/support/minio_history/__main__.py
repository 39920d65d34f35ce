"""Writes tests/golden/minio-volume.tar.xz: a tiny history on four drives, and what MinIO served."""

import json
import tarfile
import tempfile
from pathlib import Path

from tests.support.minio_history.served import served
from tests.support.minio_history.server import RELEASES, running
from tests.support.minio_history.writer import History
from tests.support.repository import REPOSITORY


def without_scratch(member):
    member.mtime = 0
    return None if "/.minio.sys/tmp/" in member.name else member


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        home = Path(directory)
        with running(RELEASES[-1], home, "d{1...4}", tls=True) as minio:
            History(minio, RELEASES[-1], seed=1, tiny=True).write()
            (home / "served.json").write_text(json.dumps(served(minio.s3)))
        with tarfile.open(REPOSITORY / "tests/golden/minio-volume.tar.xz", "w:xz") as archive:
            for name in ("served.json", "d1", "d2", "d3", "d4"):
                archive.add(home / name, name, filter=without_scratch)
