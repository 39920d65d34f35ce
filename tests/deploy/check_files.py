"""`make deploy-check`: the files in deploy/, tried with Helm, Prometheus and pgBackRest."""

import os
import shutil
import subprocess
import sys
import tempfile
from collections import defaultdict
from pathlib import Path

import yaml

from objstore_core.base.config import Config
from objstore_site.embedded import programs
from tests.support.repository import REPOSITORY

DEPLOY = REPOSITORY / "deploy"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
RECOVERY = """
initdb -D data > /dev/null
cat >> data/postgresql.conf <<END
listen_addresses = ''
unix_socket_directories = '$PWD'
archive_mode = on
archive_command = 'pgbackrest --stanza=objstore archive-push %p'
END
trap 'pg_ctl -s -D data -m immediate stop' EXIT
pg_ctl -s -D data -l log start
createdb objstore
psql -qc 'CREATE TABLE version (id int PRIMARY KEY); INSERT INTO version VALUES (1)'
./backup.sh
psql -qc 'INSERT INTO version VALUES (2)'
before=$(psql -Atc 'SELECT now()')
psql -qc 'DELETE FROM version'
pgbackrest --stanza=objstore check
pg_ctl -s -D data stop
pgbackrest --stanza=objstore restore --delta --type=time --target="$before" --target-action=promote
pg_ctl -s -D data -l log start
while [ "$(psql -Atc 'SELECT pg_is_in_recovery()')" = t ]; do sleep 0.2; done
psql -Atc 'SELECT count(*) FROM version'
"""


def test_the_chart_renders_valid_settings_and_autoscalers():
    prefix = Path(sys.prefix) / "helm"
    assert not programs.fetch(prefix, ["kubernetes-helm"])
    chart = [DEPLOY / "helm" / "objstore", "--set=image=objstore", "--kube-version=1.30.0"]
    subprocess.run([prefix / "bin" / "helm", "lint", "--strict", *chart], check=True)
    documents = list(
        yaml.safe_load_all(
            subprocess.check_output([prefix / "bin" / "helm", "template", "s", *chart])
        )
    )
    scaled = {
        one["spec"]["scaleTargetRef"]["name"]
        for one in documents
        if "scaleTargetRef" in one["spec"]
    }
    assert scaled == {"s-gateway", "s-worker"}
    for pod in (one["spec"]["template"]["spec"] for one in documents if "template" in one["spec"]):
        for container in pod["containers"]:
            settings = Config.from_env(
                {one["name"]: one.get("value", "") for one in container["env"]}
            )
            assert not settings.nodes.descriptors


def test_the_chart_spreads_every_role_and_limits_its_disruptions():
    prefix = Path(sys.prefix) / "helm"
    assert not programs.fetch(prefix, ["kubernetes-helm"])
    command = [prefix / "bin" / "helm", "template", "s", DEPLOY / "helm" / "objstore"]
    command += ["--set=image=objstore", "--kube-version=1.30.0"]

    def render(*values):
        output = subprocess.check_output([*command, *(f"--set={one}" for one in values)])
        found = defaultdict(dict)
        for one in yaml.safe_load_all(output):
            found[one["kind"]][one["metadata"]["name"]] = one["spec"]
        return found["Deployment"] | found["StatefulSet"], found["PodDisruptionBudget"]

    workloads, budgets = render()
    assert budgets.keys() == workloads.keys()
    for name, workload in workloads.items():
        assert budgets[name]["selector"] == workload["selector"]
        assert budgets[name]["maxUnavailable"] == 1
        rules = workload["template"]["spec"]["affinity"]["podAntiAffinity"]
        for rule in rules["preferredDuringSchedulingIgnoredDuringExecution"]:
            assert rule["podAffinityTerm"]["labelSelector"] == workload["selector"]
        assert (REQUIRED in rules) == (name == "s-node")

    workloads, budgets = render(
        "antiAffinity=none",
        "roles.gateway.antiAffinity=required",
        "disruptionBudget.maxUnavailable=25%",
        "roles.beat.disruptionBudget.enabled=false",
    )
    assert REQUIRED in workloads["s-gateway"]["template"]["spec"]["affinity"]["podAntiAffinity"]
    assert "affinity" not in workloads["s-worker"]["template"]["spec"]
    assert "s-beat" not in budgets
    assert [budgets[name]["maxUnavailable"] for name in ("s-worker", "s-node")] == ["25%", 1]
    refused = subprocess.run([*command, "--set=antiAffinity=yes"], capture_output=True, check=False)
    assert b"must be preferred, required or none" in refused.stderr


def test_the_alerts_are_valid():
    assert (
        subprocess.call(
            ["promtool", "check", "rules", DEPLOY / "prometheus" / "objstore.rules.yml"]
        )
        == 0
    )


def test_a_verified_backup_recovers_to_a_point_in_time():
    user = "nobody" if os.geteuid() == 0 else None
    with tempfile.TemporaryDirectory() as folder:
        shutil.copytree(DEPLOY / "backup", folder, dirs_exist_ok=True)
        if user:
            shutil.chown(folder, user)
        paths = {"CONFIG": "/pgbackrest.conf", "REPO1_PATH": "/repo", "PG1_PATH": "/data"}
        paths |= dict.fromkeys(("PG1_SOCKET_PATH", "LOG_PATH", "LOCK_PATH", "SPOOL_PATH"), "")
        environment = {f"PGBACKREST_{name}": folder + path for name, path in paths.items()}
        # The version that Debian 12's pgBackRest was packaged for.
        prefix = Path(sys.prefix) / "postgresql-15"
        assert not programs.fetch(prefix, ["postgresql 15.*"])
        environment |= {
            "PATH": f"{prefix}/bin:{os.environ['PATH']}",
            "PGHOST": folder,
            "PGDATABASE": "objstore",
        }
        output = subprocess.check_output(
            ["bash", "-euc", RECOVERY], cwd=folder, env=environment, user=user, text=True
        )
    assert "Verified a backup of 1 versions." in output
    assert output.splitlines()[-1] == "2"
