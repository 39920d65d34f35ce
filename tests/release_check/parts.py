"""The parts of the release check, each a call of existing make targets."""

import re
import subprocess
import sys
import tempfile
import zlib
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from tests.damage import plan as damage_plan
from tests.support.repository import REPOSITORY

CELLS = "objstore_features/namespace/cells"
# Each part takes the paths below tests/ that match its patterns and that no earlier part took.
# One more part runs the rest of each suite, so a new test needs no entry here.
SYSTEM = {
    "upgrades": ["cluster/test_*upgrade*.py", "objstore_site/management/test_upgrades.py"],
    "upgrades-postgres": ["objstore_site/failover/servers/test_major_upgrade.py"],
    "system-cluster-a-l": ["cluster/test_[a-l]*.py"],
    "system-cluster-m-z": ["cluster/test_*.py"],
    "system-cells": [CELLS],
}
EXTENDED = {
    "upgrades-extended": ["cluster/test_*upgrade*.py"],
    "upgrades-servers": ["cluster/test_server_maintenance.py"],
    "extended-membership": ["cluster/test_membership.py"],
    "extended-member-faults": ["cluster/test_member_faults.py"],
    "extended-recovery": ["cluster/test_recovery_campaign.py"],
    "extended-rolled-back": ["cluster/test_rolled_back_member.py"],
    "extended-missed-recovery": ["cluster/test_missed_recovery.py"],
    "extended-volumes": ["cluster/test_volumes.py", "cluster/test_accidents.py"],
    "extended-owner": ["cluster/test_owner_is_told.py"],
    "extended-minio-volume": ["objstore_features/switching/test_*.py"],
    "extended-space": ["cluster/test_space_campaign.py"],
    "extended-cluster-a-l": ["cluster/test_[a-l]*.py"],
    "extended-cluster-m-q": ["cluster/test_[m-q]*.py"],
    "extended-cluster-r-z": ["cluster/test_*.py"],
    "extended-cells-campaign": [f"{CELLS}/test_campaign.py"],
    "extended-cells-a-f": [f"{CELLS}/test_[a-f]*.py"],
    "extended-cells-g-z": [f"{CELLS}/test_*.py"],
    "extended-manual-clusters": ["manual/test_several_stores.py"],
    "extended-manual": ["manual/test_*.py"],
}
# `make clients` runs all tests here, including the system and extended ones, with their programs.
CLIENTS = "tests/clients"


@dataclass(frozen=True)
class Part:
    """A command that must succeed in time. If it runs pytest, the report is checked too."""

    name: str
    command: list[str]
    runs_pytest: bool = True
    timeout_s: float = 40 * 60


def all_parts() -> list[Part]:
    """Return the parts in the order in which they run."""
    return [
        Part("lint-types-docs", ["make", "lint", "types", "docs"], runs_pytest=False),
        *pytest_parts(),
        *chaos_parts(_chaos_cases()),
        *damage_parts(),
        *host_parts(),
        *life_parts(),
    ]


def damage_parts() -> Iterator[Part]:
    """Yield the slices of each part of the damage sweep."""
    for name in damage_plan.PARTS:
        count = damage_plan.SLICES[name]
        for number in range(1, count + 1):
            command = ["make", "damage-sweep", f"ARGS=--part {name} --slice {number}/{count}"]
            yield Part(f"damage-{name}-{number}", command, runs_pytest=False)


def host_parts() -> Iterator[Part]:
    """Yield the slices of the campaign of host faults."""
    for number in (1, 2, 3):
        command = ["make", "host-campaign", f"ARGS=--slice {number}/3"]
        yield Part(f"hosts-{number}", command, runs_pytest=False)
    command = ["make", "host-campaign", "ARGS=--home-on-drive --seed 1 --slice 1/3"]
    yield Part("hosts-4", command, runs_pytest=False)


def life_parts() -> Iterator[Part]:
    """Yield one life of a store for each of ten seeds."""
    for seed in range(1, 11):
        command = ["make", "life-campaign", f"ARGS=--seed {seed}"]
        yield Part(f"life-{seed}", command, runs_pytest=False)


def pytest_parts() -> list[Part]:
    """Return the parts that together run every pytest test."""
    return [
        Part("main", ["make", "test"]),
        *_split("system", SYSTEM, {"system": ["--suite=system"], "slow": ["--suite=slow"]}),
        *_split("extended", EXTENDED, {"extended": []}),
        Part("clients", ["make", "venv-test", "clients"]),
        Part("pythons", ["make", "pythons-test"]),
        Part("deploy", ["make", "deploy-check"]),
        Part("image", ["make", "image-test"]),
        Part("compose", ["make", "compose-test"]),
        Part("systemd", ["make", "systemd-test"]),
        Part("helm", ["make", "helm-test"]),
    ]


def chaos_parts(cases: Iterable[str]) -> list[Part]:
    """Return a part for the first case of each kind. Cases of a kind differ only in a number."""
    parts: dict[str, Part] = {}
    for case in cases:
        name = "chaos-" + re.sub(r"(-\d+)+$", "", case)
        # `make chaos` fails if any case in its home has failed. Socket paths must stay short.
        home = Path(tempfile.gettempdir(), f"chaos-{zlib.crc32(case.encode()):08x}")
        command = ["make", "chaos", f"ARGS=--home {home} --only {case}"]
        parts.setdefault(name, Part(name, command, runs_pytest=False))
    return list(parts.values())


def _chaos_cases() -> list[str]:
    command = [sys.executable, "-m", "tests.chaos", "--list"]
    listing = subprocess.check_output(command, cwd=REPOSITORY, text=True)
    return [line.split()[0] for line in listing.splitlines()]


def _split(
    suite: str, groups: Mapping[str, list[str]], rests: Mapping[str, list[str]]
) -> Iterator[Part]:
    def part(name: str, arguments: list[str]) -> Part:
        return Part(name, ["make", f"test-{suite}", f"TESTS={' '.join(arguments)}"])

    taken = {CLIENTS}
    for name, patterns in groups.items():
        matches = (path for pattern in patterns for path in REPOSITORY.glob(f"tests/{pattern}"))
        paths = {str(path.relative_to(REPOSITORY)) for path in matches} - taken
        if not paths:
            raise ValueError(f"The patterns of the part {name} match no test file.")
        taken |= paths
        yield part(name, sorted(paths))
    ignored = [f"--ignore={one}" for one in sorted(taken)]
    for name, options in rests.items():
        yield part(f"{name}-rest", ["tests", *options, *ignored])
