"""Runs ceph/s3-tests against a temporary store: `make conformance SUITE=<clone> [ARGS="-k copy"]`.

This module prepares the store and the suite's six accounts. `suite_runner.py` then runs the suite,
unless `KIT` names the directory of another runner, which gets the accounts in its environment.
"""

from __future__ import annotations

import argparse
import os
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Callable
from functools import partial
from pathlib import Path

from tests.objstore_api.s3.live import suite_runner
from tests.support.accounts import create_account, create_user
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


def run(runner: Callable[[dict[str, str]], int], home: Path, forwarded: bool = False) -> int:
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
        environment = suite_environment(store)
        if forwarded:
            environment["S3_ENDPOINT"] = join_entry_cell(store, entry)
        return runner(environment)
    finally:
        entry.stop()
        store.stop()


def run_kit(kit: Path, suite: Path, arguments: list[str], accounts: dict[str, str]) -> int:
    """Run the suite with another runner."""
    script, timeout = kit / "run_s3tests.sh", str(suite_runner.CASE_TIMEOUT_S)
    command = ["bash", script, suite, "-t", timeout, *arguments]
    return subprocess.run(command, env=os.environ | accounts, check=False).returncode


def main() -> int:
    """Read the command line and run."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("suite", type=Path, help="a checkout or bare clone of ceph/s3-tests")
    parser.add_argument("kit", nargs="?", help="directory of a run_s3tests.sh to use instead")
    parser.add_argument("--arguments", default="", help="passed on to pytest, or to the kit")
    parser.add_argument(
        "--forwarded", action="store_true", help="go through a cell that holds no bucket"
    )
    asked = parser.parse_args()
    suite, arguments = asked.suite.resolve(), shlex.split(asked.arguments)
    if asked.kit and not Path(asked.kit, "run_s3tests.sh").is_file():
        parser.error(f"There is no run_s3tests.sh in {asked.kit}.")
    with (
        tempfile.TemporaryDirectory(prefix="objstore-suite-") as home,
        tempfile.TemporaryDirectory(prefix="objstore-s3-tests-") as copy,
    ):
        if asked.kit:
            runner = partial(run_kit, Path(asked.kit).resolve(), suite, arguments)
        else:
            suite_runner.prepare(suite, Path(copy))
            runner = partial(suite_runner.run, Path(copy), arguments)
        return run(runner, Path(home), asked.forwarded)


if __name__ == "__main__":
    sys.exit(main())
