"""No test falls between the parts of the release check."""

import re
from pathlib import PurePosixPath

import pytest

from tests.chaos.cases import all_cases
from tests.damage import plan
from tests.release_check.parts import CLIENTS, chaos_parts, damage_parts, pytest_parts
from tests.support import suites
from tests.support.repository import REPOSITORY

MAKEFILE = (REPOSITORY / "Makefile").read_text()
SOURCES = {
    str(path.relative_to(REPOSITORY)): path.read_text()
    for pattern in ("test_*.py", "check_*.py")
    for path in (REPOSITORY / "tests").rglob(pattern)
}
FILES = {file for file in SOURCES if PurePosixPath(file).match("test_*")}
FUTURE_FILES = {"tests/new/test_new.py", "tests/cluster/new/test_new.py"}


def below(paths):
    prefixes = tuple(f"{path}/" for path in paths)
    return {file for file in FILES | FUTURE_FILES if f"{file}/".startswith(prefixes)}


def outside_make_test(files):
    return {file for file in files if suites.suite_of(file) != "main"}


def marked(pattern):
    return {file for file, text in SOURCES.items() if re.search(rf"mark\.({pattern})\b", text)}


def selections(target):
    """The files that each part of this make target gives to pytest."""
    selected = {}
    for part in pytest_parts():
        if target in part.command:
            arguments = part.command[-1].removeprefix("TESTS=")
            files = below(arguments.split()) - below(re.findall(r"--ignore=(\S+)", arguments))
            wanted = re.findall(r"--suite=(\w+)", arguments) or suites.SUITES
            selected[part.name] = {file for file in files if suites.suite_of(file) in wanted}
    return selected


@pytest.mark.parametrize(
    ("target", "expected"), [("test-system", outside_make_test), ("test-extended", set)]
)
def test_every_file_is_in_exactly_one_part(target, expected):
    selected = [file for files in selections(target).values() for file in files]

    assert sorted([*selected, *below([CLIENTS])]) == sorted(expected(FILES | FUTURE_FILES))


def test_every_extended_part_has_a_test():
    extended = marked("extended")

    assert [
        name for name, files in selections("test-extended").items() if not files & extended
    ] == []


def test_no_marker_hides_a_test_from_its_part():
    assert marked("chaos") == set()
    assert marked("clients") <= below([CLIENTS])
    assert marked("extended") <= FILES


def test_the_makefile_has_every_target_and_names_every_file_that_pytest_does_not_find():
    targets = {word for part in pytest_parts() for word in part.command[1:] if "=" not in word}

    assert targets <= set(re.findall(r"^([\w-]+):", MAKEFILE, re.M))
    assert SOURCES.keys() - FILES <= set(MAKEFILE.split())


def test_each_kind_of_chaos_case_runs_once():
    cases = [case.name for case in all_cases()]

    chosen = [part.command[-1].split()[-1] for part in chaos_parts(cases)]

    assert {"kills-1", "kills-together", "cells-1-5", "power-whole-store-ext4-1"} < set(chosen)
    assert sorted(case.rstrip("-0123456789") for case in chosen) == sorted(
        {case.rstrip("-0123456789") for case in cases}
    )


@pytest.mark.parametrize("name", plan.PARTS)
def test_every_cell_of_the_damage_sweep_is_in_one_part_although_runs_differ(name):
    groups = ("table", "indexes", "server", "drive", "shard")

    def cells(share, numbers):
        pairs = [(f"{one}:{n}", fault) for one in groups for n in numbers for fault in plan.NAMES]
        found = plan.cells(name, lambda *_: pairs, plan.parse_slice(share))
        if name == "pairwise":
            return [one._replace(kind=one.kind.rstrip("01234")) for one in found]
        return [one for one in found if not one.kind.endswith(":0")]

    commands = [part.command[-1].split() for part in damage_parts()]
    first, *others = (share for _, part, _, share in commands if part == name)
    selected = cells(first, "01234") + [one for share in others for one in cells(share, "1234")]

    assert selected
    assert sorted(selected) == sorted(cells("1/1", "1234"))
