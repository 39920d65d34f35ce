"""The Node.js example, with the SDK that `make clients` installs."""

import json
import shutil
import subprocess
import urllib.request

import pytest

from tests.clients import installed
from tests.support.repository import REPOSITORY

EXAMPLE = REPOSITORY / "examples" / "node"


@pytest.fixture
def share(account, tmp_path):
    node = shutil.which("node")
    if node is None or not installed.NODE_MODULES.exists():
        pytest.skip("NOT TESTED: the Node.js example needs node and npm")
    shutil.copytree(EXAMPLE, tmp_path / "app", ignore=shutil.ignore_patterns("node_modules"))
    (tmp_path / "node_modules").symlink_to(installed.NODE_MODULES)

    def run(file, secret=account.secret_key):
        environment = {
            "HOME": str(tmp_path),
            "AWS_ENDPOINT_URL": account.endpoint,
            "AWS_ACCESS_KEY_ID": account.access_key,
            "AWS_SECRET_ACCESS_KEY": secret,
        }
        command = [node, tmp_path / "app/share.js", "from-node", file]
        return subprocess.run(command, env=environment, capture_output=True, text=True)

    return run


def test_it_names_the_packages_that_it_is_tested_with():
    ours, tested = (
        json.loads((one / "package.json").read_text()) for one in (EXAMPLE, installed.PROGRAMS)
    )

    assert ours["dependencies"] == tested["dependencies"]


@pytest.mark.cluster
@pytest.mark.clients
def test_it_uploads_lists_and_shares_small_and_large_files(share, large_file, tmp_path):
    small = tmp_path / "a café.txt"
    small.write_bytes(b"hello")

    for file in (small, large_file):
        done = share(file)
        assert done.returncode == 0, done.stderr
        *listing, url = done.stdout.splitlines()
        assert f"{file.name} ({file.stat().st_size} bytes)" in listing
        with urllib.request.urlopen(url, timeout=60) as response:
            assert response.read() == file.read_bytes()


@pytest.mark.cluster
@pytest.mark.clients
def test_it_explains_a_wrong_secret(share, large_file):
    done = share(large_file, secret="wrong")

    assert done.returncode == 1
    assert "Access was denied" in done.stderr
