"""Containers and units start what exists."""

from __future__ import annotations

import os
import re

import pytest
import yaml

from objstore_core.base.config import settings
from objstore_site.embedded import programs
from objstore_site.local import plan
from objstore_site.serve import ROLES
from tests.support.repository import REPOSITORY

COMPOSE = yaml.safe_load((REPOSITORY / "docker-compose.yml").read_text())
UNITS = REPOSITORY / "deploy" / "systemd"
OURS = [name for name, service in COMPOSE["services"].items() if service["image"] == "objstore"]


@pytest.mark.parametrize("service", OURS)
def test_a_service_starts_a_role_that_exists(service: str) -> None:
    command = COMPOSE["services"][service]["command"]

    assert command[1] == "manage.py" or (
        command[2] == "objstore_site.serve" and command[3] in ROLES
    )


def test_every_role_has_a_service() -> None:
    commands = [COMPOSE["services"][service]["command"] for service in OURS]

    assert {command[3] for command in commands if command[1] != "manage.py"} == set(ROLES)


@pytest.mark.parametrize("service", OURS)
def test_a_service_sets_only_variables_that_exist(service: str) -> None:
    known = {one.env for one in settings()}

    assert set(COMPOSE["services"][service]["environment"]) <= known


def test_every_volume_is_declared() -> None:
    used = {
        volume.partition(":")[0]
        for service in COMPOSE["services"].values()
        for volume in service.get("volumes", [])
        if ":" in volume
    }

    assert used == set(COMPOSE["volumes"])


def test_every_mounted_configuration_exists() -> None:
    for service in COMPOSE["services"].values():
        for mounted in service.get("configs", []):
            assert (REPOSITORY / COMPOSE["configs"][mounted["source"]]["file"]).is_file()


def test_the_units_the_readme_enables_start_every_role_and_the_journal_apart() -> None:
    readme = (REPOSITORY / "deploy" / "README.md").read_text()
    started = []
    for unit, instance in re.findall(r"(objstore[\w-]*@)(\w+)", readme):
        text = (UNITS / f"{unit}.service").read_text()
        command = re.search(r"^ExecStart=.* -m objstore_site\.serve (.*)$", text, re.M)
        assert command is not None
        started.append(command[1].replace("%i", instance).split())

    assert {command[0] for command in started} == set(ROLES)
    assert plan.JOURNAL in started


@pytest.mark.parametrize(
    "file", ["Dockerfile", *(f"deploy/systemd/{unit}" for unit in sorted(os.listdir(UNITS)))]
)
def test_every_way_to_start_sets_the_allocator_alike(file: str) -> None:
    told = dict(re.findall(r"(MALLOC_\w+)=(\d+)", (REPOSITORY / file).read_text()))

    assert told == plan.MALLOC


def test_compose_and_helm_run_each_pool_and_the_journal_apart():
    chart = yaml.safe_load((REPOSITORY / "deploy/helm/objstore/values.yaml").read_text())
    helm = [role["args"] for role in chart["roles"].values()]
    compose = [COMPOSE["services"][service]["command"][3:-1] for service in OURS]

    for started in (helm, compose):
        workers = [command for command in started if command[:1] == ["worker"]]
        assert sorted(workers) == sorted([plan.STORAGE, plan.EXTERNAL, plan.JOURNAL])


def test_the_postgres_container_allows_backups():
    postgres = COMPOSE["services"]["postgres"]
    options = dict(option.removeprefix("--").split("=") for option in postgres["command"][1:])
    [mounted] = postgres["configs"]
    rules = (REPOSITORY / COMPOSE["configs"][mounted["source"]]["file"]).read_text()

    assert options["hba_file"] == mounted["target"]
    assert f"host replication {postgres['environment']['POSTGRES_USER']} all scram" in rules
    assert "max_slot_wal_keep_size" in options
    assert postgres["image"] == f"postgres:{programs.POSTGRESQL}"
