"""Times `aws s3 sync` and `rclone copy` of a source tree and of one large file, both ways."""

from __future__ import annotations

import asyncio
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from itertools import product
from pathlib import Path

from benchmarks.client import Access, Signer, once
from benchmarks.s3 import MIB, table_row
from objstore_core.base.isolation import PACKAGES
from tests.clients import installed
from tests.support.repository import REPOSITORY

BUCKET = "transfers"


def _sources(directory: Path, file_mib: int) -> dict[str, Path]:
    """This project's own code, and random bytes."""
    tree, large = directory / "tree", directory / "large"
    for package in PACKAGES:
        skipped = shutil.ignore_patterns("__pycache__")
        shutil.copytree(REPOSITORY / package, tree / package, ignore=skipped)
    large.mkdir()
    with (large / "file").open("wb") as file:
        file.writelines(os.urandom(MIB) for _ in range(file_mib))
    count = sum(path.is_file() for path in tree.rglob("*"))
    return {f"{count:,} source files": tree, f"{file_mib:,} MiB": large}


def _environment(access: Access, home: Path) -> dict[str, str]:
    """Nothing is inherited, so both clients run with their defaults."""
    return {
        "HOME": str(home),
        "AWS_ACCESS_KEY_ID": access.access_key,
        "AWS_SECRET_ACCESS_KEY": access.secret_key,
        "AWS_DEFAULT_REGION": access.region,
        "AWS_ENDPOINT_URL": access.endpoint,
        "AWS_EC2_METADATA_DISABLED": "true",
        "RCLONE_S3_PROVIDER": "Other",
        "RCLONE_S3_ACCESS_KEY_ID": access.access_key,
        "RCLONE_S3_SECRET_ACCESS_KEY": access.secret_key,
        "RCLONE_S3_ENDPOINT": access.endpoint,
    }


def _round_trip(command: list[str], source: Path, remote: str, access: Access) -> Iterator[float]:
    """The seconds of the upload and of the download, whose files must equal the source."""
    with tempfile.TemporaryDirectory(dir=source.parent) as copy:
        for ends in ((str(source), remote), (remote, copy)):
            os.sync()
            began = time.monotonic()
            environment = _environment(access, source.parent)
            subprocess.run([*command, "--quiet", *ends], env=environment, check=True)
            yield time.monotonic() - began
        subprocess.run(["diff", "--recursive", "--brief", source, copy], check=True)


def compare(stores: dict[str, Access], file_mib: int) -> str:
    """A Markdown table of one run of each transfer."""
    clients = {
        "aws s3 sync": ([sys.executable, "-m", "awscli", "s3", "sync"], f"s3://{BUCKET}/aws"),
        "rclone copy": ([str(installed.program("rclone")), "copy"], f":s3:{BUCKET}/rclone"),
    }
    for access in stores.values():
        asyncio.run(once(Signer(access), "PUT", f"/{BUCKET}"))
    lines = [table_row(["Seconds", *stores]), table_row(["---", *["---:"] * len(stores)])]
    with tempfile.TemporaryDirectory(prefix="objstore-bench-") as directory:
        sources = _sources(Path(directory), file_mib)
        for (what, source), (client, (command, base)) in product(sources.items(), clients.items()):
            remote = f"{base}/{source.name}"
            times = [list(_round_trip(command, source, remote, one)) for one in stores.values()]
            for direction, *seconds in zip(("up", "down"), *times, strict=True):
                cells = [f"{one:.1f}" for one in seconds]
                lines.append(table_row([f"`{client}`, {what} {direction}", *cells]))
    return "\n".join(lines)
