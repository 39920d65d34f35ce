"""The `objstore` command of a built wheel runs small stores outside the checkout."""

import json
import os
import random
import re
import shutil
import subprocess
import sys
import sysconfig
from contextlib import suppress
from pathlib import Path

import psycopg
import pytest

from benchmarks import processes
from objstore_aliases import MOVED
from objstore_pytest import temporary_store
from tests.support.accounts import patient_client
from tests.support.directories import store_directory
from tests.support.local_store import SMALL, LocalStore, wait_for
from tests.support.repository import PACKAGES, REPOSITORY
from tests.support.select import select_bytes

pytestmark = pytest.mark.cluster

BODIES = {str(size): random.Random(size).randbytes(size) for size in (0, 900, 300_000, 5_000_000)}
PIP_INSTALL = [sys.executable, "-m", "pip", "install"]
PIP_INSTALL += ["--no-index", "--no-deps", "--no-build-isolation"]
FOREIGN = [
    name for name in (*PACKAGES, *MOVED) if re.fullmatch("(?!objstore_|storage_)[^.]+", name)
]
BUILD = f"build/lib.{sysconfig.get_platform()}-{sys.implementation.cache_tag}/"
STALE_FILES = (f"{BUILD}core/errors.py", f"{BUILD}buckets/management/commands/bucket.py")
NEW_FILES = [
    "added/__init__.py",
    "added/inner/__init__.py",
    "added/inner/sql/once/table.sql",
    "added/templates/added/page.html",
    "added/static/added/style.css",
]


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    """A copy of the sources, with one package more and what an earlier `pip install .` left."""
    source = tmp_path_factory.mktemp("source")
    for name in (*PACKAGES, "requirements", "benchmarks"):
        shutil.copytree(REPOSITORY / name, source / name)
    modules = ("objstore_aliases.py", "objstore_pytest.py")
    for name in ("pyproject.toml", "setup.py", *modules, "README.md", "LICENSE"):
        shutil.copy(REPOSITORY / name, source)
    for name in (*NEW_FILES, *STALE_FILES):
        (source / name).parent.mkdir(parents=True, exist_ok=True)
        (source / name).touch()
    return source


@pytest.fixture(scope="module")
def installed(source, tmp_path_factory):
    target = tmp_path_factory.mktemp("installed")
    subprocess.run([*PIP_INSTALL, "--target", target, source], check=True)
    return target


def add_users_project(directory):
    """Packages of our past and present names that end any process that imports them,
    and a module of another name.
    """
    for name in FOREIGN:
        (directory / name).mkdir()
        (directory / name / "__init__.py").write_text(f"raise SystemExit('foreign {name}')")
    (directory / "users_backend.py").write_text("class Storage: ...")


@pytest.fixture
def store(installed):
    """Its working directory is a user's project, which is also first on PYTHONPATH."""
    with store_directory() as directory:
        add_users_project(directory)
        settings = {**SMALL, "PYTHONPATH": f"{directory}:{installed}"}
        store = LocalStore(directory / "home", settings)
        store.directory = directory
        store.manage_command = [str(installed / "bin/objstore")]
        yield store
        store.discard()


def start(store, *arguments):
    store.run_command = [*store.manage_command, "run", *arguments]
    store.start()
    return patient_client(store)


def is_journaled(store):
    with psycopg.connect(store.database_url) as connection:
        return connection.execute(
            """
            SELECT true FROM journal_state s WHERE s.snapshot IS NOT NULL
               AND NOT EXISTS (SELECT FROM change c WHERE (c.xid, c.id) > (s.xid, s.id))
               AND NOT EXISTS (SELECT FROM segment WHERE state IN ('open', 'writing'))
            """
        ).fetchone()


def files(root):
    found = (path for name in PACKAGES for path in (root / name).rglob("*"))
    return {path.relative_to(root) for path in found if path.is_file() and path.suffix != ".pyc"}


def test_the_wheel_holds_every_file_of_every_source_package(installed):
    assert files(installed) == files(REPOSITORY)
    assert [name for name in NEW_FILES if not (installed / name).exists()] == []


def test_the_wheel_holds_nothing_of_an_earlier_build(installed):
    stale = [name.removeprefix(BUILD) for name in STALE_FILES]

    assert [name for name in stale if (installed / name).exists()] == []


def test_the_wheel_has_eleven_top_level_names(installed):
    names = {path.stem for path in installed.iterdir() if path.suffix != ".dist-info"}

    assert names - {"added", "bin", "__pycache__"} == {
        *PACKAGES,
        "objstore_aliases",
        "objstore_pytest",
    }
    assert len(PACKAGES) == 9


@pytest.mark.parametrize(
    "how", [[], pytest.param(["--editable"], marks=pytest.mark.extended)], ids=["wheel", "editable"]
)
def test_it_installs_without_a_compiler_and_old_paths_work_as_soon_as_python_starts(
    source, tmp_path, how
):
    environment = tmp_path / "environment"
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", environment], check=True)
    subprocess.run(
        [*PIP_INSTALL, "--prefix", environment, *how, source],
        env=os.environ | {"CC": "/no/compiler"},
        check=True,
    )
    assert not list(environment.rglob("*.so"))
    code = "import core.errors as m; print(m.__name__)"

    for arguments, output in (
        (["-c", code], b"objstore_core.base.errors\n"),
        (["-m", "core.errors"], b""),
    ):
        command = [environment / "bin/python", "-I", *arguments]
        assert subprocess.check_output(command, cwd=tmp_path, stderr=subprocess.STDOUT) == output


@pytest.mark.parametrize(
    "arguments",
    [
        ["-m", "objstore_site.serve", "--help"],
        ["-m", "objstore_site.local", "--help"],
        ["-m", "storage_nodes.node", "--help"],
        [REPOSITORY / "manage.py", "version"],
        ["-c", "import objstore_site.cli; from users_backend import Storage"],
    ],
)
def test_every_entry_point_runs_inside_a_users_project(store, arguments):
    command = [sys.executable, *arguments]
    subprocess.run(command, cwd=store.directory, env=store.environment(), check=True)


@pytest.mark.parametrize(
    ("arguments", "code", "output"),
    [
        ("", 0, "run [DRIVE_PATH"),
        ("--version", 0, "objstore 0."),
        ("serve node --help", 0, "--drives"),
        ("serve gateway --s3-port x", 1, "--s3-port='x'"),
        ("--home elsewhere cluster status", 1, "/elsewhere"),
        ("clustr", 1, "Did you mean cluster"),
    ],
)
def test_the_command_explains_itself_without_a_store(store, arguments, code, output):
    done = store.command(*arguments.split())

    assert done.returncode == code
    assert output in done.stdout + done.stderr


@pytest.mark.parametrize(
    ("count", "policy", "promise"),
    [
        (1, "rep-1", "There is no redundancy"),
        pytest.param(2, "rep-2", "survives the loss of 1 drive.", marks=pytest.mark.extended),
        pytest.param(5, "ec-3-2", "survives the loss of 2 drives", marks=pytest.mark.extended),
    ],
)
def test_a_small_store_survives_a_restart_and_a_lost_database(store, count, policy, promise):
    drives = [f"disk {number}" for number in range(count)]
    (store.directory / "store.yaml").write_text("limits:\n  buckets: 1\n")
    client = start(store, *drives, "--config", "store.yaml")
    client.create_bucket(Bucket="first")
    with pytest.raises(client.exceptions.ClientError, match="TooManyBuckets"):
        client.create_bucket(Bucket="second")
    for key, body in BODIES.items():
        client.put_object(Bucket="first", Key=key, Body=body)
    client.put_object(Bucket="first", Key="rows.csv", Body=b"a,b\n")
    assert select_bytes(client, "first", "rows.csv", "SELECT _2 FROM S3Object") == b"b\n"
    wait_for(lambda: promise in (store.home / "runner.log").read_text(), "the banner")
    wait_for(lambda: is_journaled(store), "the journal", tail=store.log_tail)
    assert store.interrupt() == 0
    logs = [store.home / "runner.log", *(store.home / "logs").iterdir()]
    logged = "".join(path.read_text() for path in logs)
    assert not [name for name in FOREIGN if f"foreign {name}" in logged]
    saved = json.loads((store.home / "credentials.json").read_text())
    for name in ("secret_key", "api_token", "admin_password"):
        assert saved[name] not in logged

    shutil.rmtree(store.home / "postgresql")
    store.manage("rebuild")
    client = start(store)
    client.create_bucket(Bucket="second")

    for key, body in BODIES.items():
        assert client.get_object(Bucket="first", Key=key)["Body"].read() == body
    for bucket in ("first", "second"):
        assert policy in store.manage("bucket", "show", bucket)
    status = store.manage_json("cluster", "status")
    assert [Path(drive["path"]).name for drive in status["drives"]] == drives
    assert status["tolerance"]["policy"] == policy


USERS_CONFTEST = """
import pathlib, pytest, workers

@pytest.fixture(scope="session")
def objstore_settings():
    return {"s3.region": workers.REGION}

@pytest.fixture(autouse=True)
def note_home(objstore_server):
    assert objstore_server.region == "eu-west-1"
    pathlib.Path("home").write_text(str(objstore_server.home))
"""


@pytest.mark.extended
def test_the_manuals_pytest_example_gets_a_store_and_leaves_nothing(installed, tmp_path):
    section = (REPOSITORY / "docs/clients.md").read_text().partition("with pytest")[2]
    (tmp_path / "test_app.py").write_text(section.split("```")[1].removeprefix("python"))
    (tmp_path / "conftest.py").write_text(USERS_CONFTEST)
    (tmp_path / "workers.py").write_text("REGION = 'eu-west-1'")
    variables = {"PATH": os.defpath, "PYTHONPATH": str(installed), "DATABASE_URL": "sqlite://"}

    subprocess.run([sys.executable, "-m", "pytest"], cwd=tmp_path, env=variables, check=True)

    home = Path((tmp_path / "home").read_text())
    assert not home.parent.exists()
    assert not processes.of_home(home)


@pytest.mark.extended
def test_a_temporary_store_does_not_get_the_applications_broker(monkeypatch):
    monkeypatch.setenv("BROKER_URL", "memory://")
    with temporary_store() as store:
        pids = processes.of_home(store.home)
        assert pids
        for pid in pids:
            with suppress(OSError):
                assert b"memory://" not in Path(f"/proc/{pid}/environ").read_bytes()


def test_a_temporary_store_names_a_wrong_setting():
    with pytest.raises(RuntimeError, match="regoin"), temporary_store({"s3.regoin": "x"}):
        pass
