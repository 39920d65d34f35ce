"""Runs Swift's own functional tests against a temporary store: `make swift-conformance SUITE=...`.

The suite needs Swift's dependencies, so it runs in a Python environment of its own.
"""

import argparse
import os
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.objstore_api.swift.live import answers
from tests.support.accounts import create_account, create_user
from tests.support.local_store import LocalStore, free_ports, wait_for

# pytest does not collect tests.py unless it is named.
MODULES = ["tests.py"] + [
    f"test_{name}.py"
    for name in ("account", "container", "object", "slo", "dlo", "tempurl", "protocol")
]


def configuration(store, port):
    """Two tenants' root users, and a user of the first tenant who may do nothing."""
    first, second = create_account(store, "test"), create_account(store, "test2")
    third = create_user(store, first, "tester3", "read")
    store.manage(
        "shell", "-c",
        "from objstore_core.tenants.models import AccountUser;"
        "AccountUser.objects.filter(name='tester3').update(policy={'Statement': []})",
    )  # fmt: skip
    lines = ["[func_test]", f"auth_uri = http://127.0.0.1:{port}/auth/v1.0"]
    lines += [f"account = {first.name}", f"account2 = {second.name}"]
    for number, user in (("", first), ("2", second), ("3", third)):
        lines += [f"username{number} = {user.access_key}", f"password{number} = {user.secret_key}"]
    return "\n".join([*lines, "collate = C", ""])


def run(python, suite, arguments, home):
    port = free_ports(1)[0]
    store = LocalStore(home, {"OBJSTORE_SWIFT_PORT": str(port)})
    try:
        store.start()
        wait_for(lambda: answers(f"http://127.0.0.1:{port}/ready"), "the Swift port")
        (home / "test.conf").write_text(configuration(store, port))
        files = [f"test/functional/{name}" for name in MODULES]
        command = [python, "-m", "pytest", "-q", "-rf", "-o", "addopts=", *files, *arguments]
        # Swift asks pbr for its version, which an exported tree does not have.
        environment = {**os.environ, "PBR_VERSION": "0.0.0"}
        environment["SWIFT_TEST_CONFIG_FILE"] = str(home / "test.conf")
        return subprocess.run(command, cwd=suite, env=environment, check=False).returncode
    finally:
        store.stop()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("python", type=Path, help="an interpreter with Swift's dependencies")
    parser.add_argument("suite", type=Path, help="a checkout of openstack/swift")
    parser.add_argument("--arguments", default="", help="passed on to pytest")
    asked = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="objstore-swift-") as home:
        return run(asked.python.absolute(), asked.suite, shlex.split(asked.arguments), Path(home))


if __name__ == "__main__":
    sys.exit(main())
