"""Installs, configures and runs a temporary copy of ceph/s3-tests."""

from __future__ import annotations

import configparser
import os
import shutil
import subprocess
import sys
import venv
from pathlib import Path

from tests.support.repository import REPOSITORY

# One lifecycle case sleeps for two minutes.
CASE_TIMEOUT_S = 300
VENV = REPOSITORY / ".venv" / "s3-suite"
REPORT = REPOSITORY / "s3t-results" / "junit.xml"
CASES = "s3tests/functional"
SECTIONS = {
    "MAIN": "s3 main",
    "ALT": "s3 alt",
    "TENANT": "s3 tenant",
    "IAM": "iam",
    "IAM_ROOT": "iam root",
    "IAM_ALT_ROOT": "iam alt root",
}
FIELDS = ("access_key", "secret_key", "user_id", "display_name", "email")
# The suite picks its name prefixes when it reads its configuration. With new ones for each case, a
# bucket that is still locked does not fail the clean-up of all later cases.
CONFTEST = """\
from s3tests.functional import configure

def pytest_runtest_setup():
    configure()
"""


def prepare(suite: Path, copy: Path) -> None:
    """Copy the suite into an empty directory, and install its packages apart from ours."""
    if (suite / CASES).is_dir():
        shutil.copytree(suite, copy, ignore=shutil.ignore_patterns(".*"), dirs_exist_ok=True)
    elif (suite / "HEAD").is_file():
        archive = subprocess.check_output(["git", "--git-dir", suite, "archive", "HEAD"])
        subprocess.run(["tar", "-x", "-C", copy], input=archive, check=True)
    if not (copy / CASES).is_dir():
        sys.exit(f"{suite} is not a checkout or a bare clone of ceph/s3-tests.")
    (copy / "conftest.py").write_text(CONFTEST)
    venv.create(VENV, symlinks=True)
    pip = [sys.executable, "-m", "pip", "--python", VENV / "bin/python", "install", "--quiet"]
    packages = ["-r", copy / "requirements.txt", "pytest-timeout", "pytest-xdist"]
    subprocess.run([*pip, "--prefer-binary", *packages], check=True)


def configuration(accounts: dict[str, str]) -> configparser.RawConfigParser:
    """The suite's configuration file, from the variables of `suite.suite_environment`."""
    host, port = accounts["S3_ENDPOINT"].split(":")
    file = configparser.RawConfigParser({"host": host, "port": port, "is_secure": "false"})
    for user, section in SECTIONS.items():
        file[section] = {field: accounts[f"S3_{user}_{field.upper()}"] for field in FIELDS}
    file["s3 main"]["storage_classes"] = accounts["S3_STORAGE_CLASSES"]
    file["s3 tenant"]["tenant"] = accounts["S3_TENANT_DISPLAY_NAME"]
    return file


def run(copy: Path, arguments: list[str], accounts: dict[str, str]) -> int:
    """Run pytest on a prepared copy, and return its exit status. `arguments` override ours."""
    with (copy / "objstore.conf").open("w") as file:
        configuration(accounts).write(file)
    # Nothing else is inherited, so the suite cannot find the user's own AWS credentials.
    environment = {
        "PATH": os.environ["PATH"],
        "HOME": str(copy),
        "S3TEST_CONF": file.name,
        "AWS_DEFAULT_REGION": "us-east-1",
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_MAX_ATTEMPTS": "1",
    }
    options = ["-q", "-ra", "--tb=short", "--disable-warnings", "-m", "not fails_on_aws"]
    options += ["-o", f"testpaths={CASES}", f"--timeout={CASE_TIMEOUT_S}", f"--junitxml={REPORT}"]
    command = [VENV / "bin/python", "-m", "pytest", *options, *arguments]
    return subprocess.run(command, cwd=copy, env=environment, check=False).returncode
