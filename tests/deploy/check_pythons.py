"""The store installs and works on conda-forge's oldest and newest supported Python.

`make pythons-test` runs this. It needs root, micromamba and Rust, and downloads packages.
"""

import hashlib
import json
import os
import pwd
import random
import re
import shutil
import subprocess

import pytest
import requests

from tests.architecture.test_portable_names import PORTABLE
from tests.support.accounts import patient_client
from tests.support.directories import store_directory
from tests.support.local_store import LocalStore
from tests.support.repository import REPOSITORY

README = (REPOSITORY / "README.md").read_text()
OLDEST, NEWEST = re.search(r"Python (3\.\d+) or (3\.\d+)", README).groups()
SETTINGS = {"OBJSTORE_NODES_RESERVE_BYTES": "16MiB", "OBJSTORE_NODES_RESERVE_FRACTION": "0"}
PRINT_MISSING = """
import ctypes, sys
for module, name in (one.split(".") for one in sys.argv[1:]):
    if not hasattr(ctypes.CDLL(None) if module == "libc" else __import__(module), name):
        print(module, name)
"""

pytestmark = pytest.mark.skipif(
    os.geteuid() != 0 or not shutil.which("micromamba"), reason="needs root and micromamba"
)


@pytest.mark.parametrize(
    ("version", "user", "has_compiler"), [(OLDEST, "nobody", False), (NEWEST, "root", True)]
)
def test_an_installed_store_moves_objects_and_shows_the_dashboard(version, user, has_compiler):
    with store_directory(on_disk=True) as directory:
        python = fetch_python(version, directory / "python")
        assert subprocess.check_output([python, "-c", PRINT_MISSING, *PORTABLE]) == b""
        home = directory / "user"
        command = install(python, home, user, has_compiler)
        assert any(home.glob("venv/lib/*/site-packages/objstore_core/**/*.so")) == has_compiler

        store = LocalStore(home / "store", SETTINGS)
        store.directory, store.manage_command, store.run_command = home, command, [*command, "run"]
        try:
            store.start()
            assert (store.home / "credentials.json").owner() == user
            check_objects(store)
            check_dashboard(store)
            assert "transfers" in store.manage("bucket", "list")
            assert store.interrupt() == 0
            for log in [store.home / "runner.log", *store.home.glob("logs/*.log")]:
                assert not re.findall(r".*(?:Traceback|DeprecationWarning).*", log.read_text()), (
                    log.name
                )
        finally:
            print(store.log_tail())
            store.discard()


def fetch_python(version, prefix):
    options = ["--yes", "--quiet", "--override-channels", "--channel=conda-forge"]
    subprocess.run(
        ["micromamba", "create", *options, "-p", prefix, f"python={version}"], check=True
    )
    return prefix / "bin/python"


def install(python, home, user, has_compiler):
    """Install as the README says, and return the command that runs `objstore` as the user."""
    for name in ("source", "store"):
        (home / name).mkdir(parents=True)
    files = subprocess.check_output(["git", "ls-files", "-z"], cwd=REPOSITORY)
    copy = ["xargs", "-0", "cp", "--parents", "-t", home / "source"]
    subprocess.run(copy, input=files, cwd=REPOSITORY, check=True)
    subprocess.run(["chown", "-R", f"{user}:", home], check=True)
    as_user = ["setpriv", f"--reuid={user}", f"--regid={pwd.getpwnam(user).pw_gid}"]
    as_user += ["--clear-groups", "env", "-u", "PYTHONPATH", "-u", "XDG_CACHE_HOME", f"HOME={home}"]
    subprocess.run([*as_user, python, "-m", "venv", "venv"], cwd=home, check=True)
    rust = [f"RUSTUP_HOME={os.environ.get('RUSTUP_HOME', os.path.expanduser('~/.rustup'))}"]
    tools = rust if has_compiler else [f"PATH={home}/venv/bin", "CC=/no/compiler"]
    pip = [home / "venv/bin/pip", "install", "--quiet", "--no-compile", "./source"]
    subprocess.run([*as_user, *tools, *pip], cwd=home, check=True)
    return [*as_user, str(home / "venv/bin/objstore")]


def check_objects(store):
    s3 = patient_client(store)
    s3.create_bucket(Bucket="transfers")
    for size in (900, 300_000, 200_000_000):
        body = random.Random(size).randbytes(size)
        s3.put_object(Bucket="transfers", Key=str(size), Body=body)
        returned = s3.get_object(Bucket="transfers", Key=str(size))["Body"].read()
        assert hashlib.sha256(returned).digest() == hashlib.sha256(body).digest(), size


def check_dashboard(store):
    url, browser = store.wait_for_console(), requests.Session()
    credentials = json.loads((store.home / "credentials.json").read_text())
    form = browser.get(f"{url}/ui/login/", timeout=60)
    fields = {
        "csrfmiddlewaretoken": re.search(r'csrfmiddlewaretoken" value="(\w+)', form.text)[1],
        "username": credentials["admin_user"],
        "password": credentials["admin_password"],
    }
    browser.post(form.url, fields, timeout=60).raise_for_status()
    page = browser.get(f"{url}/ui/buckets/", timeout=60)
    assert "transfers" in page.text
    assets = re.findall(r'"(/static/[^"#]+)', page.text)
    assert assets
    for path in set(assets):
        browser.get(url + path, timeout=60).raise_for_status()
