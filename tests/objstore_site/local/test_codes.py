"""The runner and its children tell each other codes, and never interpret sentences."""

import subprocess
import sys
from types import SimpleNamespace

import psycopg
import pytest

from objstore_core.base.errors import DatabaseUnavailable
from objstore_site.home.directory import Home
from objstore_site.local import gateway_wait
from objstore_site.local.plan import Plan
from objstore_site.processes import job_runtime
from objstore_site.running import Servers
from objstore_site.system import exit_codes
from objstore_site.system.complaint import Complaint
from objstore_site.system.exit_codes import ExitCode
from objstore_site.system.marks import MARK
from storage_nodes.node import one_drive
from tests.support.repository import REPOSITORY
from tests.support.stopped_store import config_of

NOWHERE = "postgresql:///store?host=/nonexistent"


@pytest.mark.parametrize(
    ("error", "is_unavailable"),
    [
        (psycopg.OperationalError("Verbindung fehlgeschlagen"), True),
        (psycopg.errors.AdminShutdown(), True),
        (psycopg.errors.ReadOnlySqlTransaction(), True),
        (DatabaseUnavailable(), True),
        (psycopg.errors.DiskFull("connection"), False),
        (ValueError("the store opens up to 200 connections"), False),
    ],
)
def test_a_lost_server_is_known_by_the_errors_code(error, is_unavailable):
    assert exit_codes.is_server_unavailable(error) == is_unavailable


@pytest.mark.parametrize(("has_runner", "code"), [(True, ExitCode.SERVER_UNAVAILABLE), (False, 1)])
def test_a_role_reports_a_lost_database_to_its_runner(tmp_path, has_runner, code):
    variables = {"OBJSTORE_HOME": str(tmp_path), "DATABASE_URL": NOWHERE}
    variables |= {MARK: str(tmp_path)} if has_runner else {}
    command = [sys.executable, "-m", "objstore_site.serve", "gateway"]

    done = subprocess.run(command, cwd=REPOSITORY, env=variables, capture_output=True, text=True)

    assert (done.returncode, "database is unreachable" in done.stderr) == (code, True)


def test_only_a_failover_excuses_a_crash_loop():
    def check(code, *, is_in_cluster):
        child = SimpleNamespace(name="a", deaths=3, exit_code=code, last_words=lambda: "connection")
        gateway_wait.refuse_crash_loops([child], is_in_cluster=is_in_cluster)

    check(ExitCode.SERVER_UNAVAILABLE, is_in_cluster=True)
    for code, is_in_cluster in ((ExitCode.FAILED, True), (ExitCode.SERVER_UNAVAILABLE, False)):
        with pytest.raises(Complaint, match="keeps exiting"):
            check(code, is_in_cluster=is_in_cluster)


@pytest.mark.parametrize(("url", "runtime"), [("", "threads"), (NOWHERE, "celery")])
def test_children_inherit_the_runners_job_runtime(tmp_path, url, runtime):
    one_drive.mark(tmp_path)
    servers = Servers(database_url=NOWHERE, redis_url="unix:///nonexistent")

    plan = Plan(config_of(tmp_path, DATABASE_URL=url), Home(tmp_path), servers)

    assert plan._fresh.environment[job_runtime.VARIABLE] == runtime
    assert plan.is_direct == (runtime == "threads")
