"""Runs a public S3 compatibility suite against a store of its own:
`make conformance SUITE=<bare git directory> KIT=<directory of run_s3tests.sh> [ARGS="-g copy"]`.

Here: a fresh store, the six accounts the suite wants, their keys in the environment of the kit's
script. Not here: the suite, its selection of cases and its report; nothing of them is kept.
"""

from __future__ import annotations

import argparse
import os
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.s3.accounts import create_account, create_user
from tests.support.local_store import LocalStore

USERS = ("MAIN", "ALT", "TENANT", "IAM", "IAM_ROOT", "IAM_ALT_ROOT")
SETTINGS = {
    "OBJSTORE_BUCKET_LOGS_INTERVAL_S": "3",
    "OBJSTORE_LIFECYCLE_DAY_S": "10",
    "OBJSTORE_LIMITS_PART_MIN_BYTES": "5MiB",
    "OBJSTORE_LIMITS_BUCKETS": "100000",
    "OBJSTORE_CODING_SEGMENT_SIZE": "64MiB",
    "OBJSTORE_CODING_INLINE_FROM": "8MiB",
    "OBJSTORE_CODING_CELL_SIZE": "128KiB",
    "OBJSTORE_PACKING_SEAL_AFTER_S": "30",
    "OBJSTORE_PACKING_SEAL_MIN_BYTES": "4MiB",
}


def suite_environment(store: LocalStore) -> dict[str, str]:
    """Create the accounts and say of them what the suite asks."""
    environment = {
        "S3_ENDPOINT": store.access.endpoint.removeprefix("http://"),
        "S3_SECURE": "False",
        "S3_STORAGE_CLASSES": "STANDARD_IA,GLACIER",
    }
    names = {user: user.lower().replace("_", "-") for user in USERS if user != "ALT"}
    accounts = {user: create_account(store, name) for user, name in names.items()}
    # The S3 cases take ALT for another account, and its user id for a canonical id. The IAM cases
    # take it for a user in the account of IAM, and its user id for a user name.
    accounts["ALT"] = create_user(store, accounts["IAM"], accounts["IAM"].canonical_id, "admin")
    for user, account in accounts.items():
        environment |= {
            f"S3_{user}_ACCESS_KEY": account.access_key,
            f"S3_{user}_SECRET_KEY": account.secret_key,
            f"S3_{user}_USER_ID": account.canonical_id,
            f"S3_{user}_DISPLAY_NAME": account.display_name,
            f"S3_{user}_EMAIL": account.email,
        }
    environment["S3_IAM_ROOT_USER_ID"] = accounts["IAM_ROOT"].account_id
    return environment


def join_entry_cell(store: LocalStore, entry: LocalStore) -> str:
    """The endpoint of a second cell that holds no bucket, and so forwards every request."""
    entry.start()
    store.manage("namespace", "init", "--name", "home")
    entry.manage("namespace", "join", store.manage("namespace", "token"), "--name", "entry")
    entry.manage("namespace", "set", "entry", "--no-accept-buckets")
    return entry.access.endpoint.removeprefix("http://")


def run(suite: Path, kit: Path, arguments: list[str], home: Path, forwarded: bool = False) -> int:
    """Start a store in `home`, run the suite against it, stop the store."""
    store = LocalStore(home / "home" if forwarded else home, SETTINGS)
    entry = LocalStore(home / "entry", SETTINGS)
    try:
        home.chmod(0o755)
        store.start()
        store.manage("tier", "add", "STANDARD_IA", "--storage-policy", "ec-4-2")
        remote = ["--backend", "filesystem", "--option", f"location={home / 'tier'}"]
        store.manage("tier", "add", "GLACIER", *remote, "--read-through")
        for key in ("testkey-1", "testkey-2"):
            store.manage("kms", "create", key)
        environment = {**os.environ, **suite_environment(store)}
        if forwarded:
            environment["S3_ENDPOINT"] = join_entry_cell(store, entry)
        # One lifecycle case sleeps for the whole of the default time-out of 120 s.
        command = ["bash", str(kit / "run_s3tests.sh"), str(suite), "-t", "300", *arguments]
        return subprocess.run(command, env=environment, check=False).returncode
    finally:
        entry.stop()
        store.stop()


def main() -> int:
    """Read the command line and run."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("suite", type=Path, help="bare git directory of the suite")
    parser.add_argument("kit", type=Path, help="directory that holds run_s3tests.sh")
    parser.add_argument("--arguments", default="", help="passed on to run_s3tests.sh")
    parser.add_argument(
        "--forwarded", action="store_true", help="go through a cell that holds no bucket"
    )
    asked = parser.parse_args()
    if not (asked.kit / "run_s3tests.sh").is_file():
        print(f"There is no run_s3tests.sh in {asked.kit}.", file=sys.stderr)
        return 2
    with tempfile.TemporaryDirectory(prefix="objstore-suite-") as home:
        arguments = shlex.split(asked.arguments)
        return run(
            asked.suite.resolve(), asked.kit.resolve(), arguments, Path(home), asked.forwarded
        )


if __name__ == "__main__":
    sys.exit(main())
