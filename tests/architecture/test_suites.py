"""`make test` still tests the whole product, and every test belongs to exactly one suite."""

import re
from pathlib import PurePosixPath

import pytest

from tests.support import suites
from tests.support.repository import PACKAGES, REPOSITORY

FILES = [str(path.relative_to(REPOSITORY)) for path in REPOSITORY.glob("tests/**/test_*.py")]
MAIN = [file for file in FILES if suites.suite_of(file) == "main"]


def test_every_listed_path_holds_tests():
    stale = [
        entry
        for entry, _ in suites.LISTED
        if not any(PurePosixPath(file).is_relative_to(entry) for file in FILES)
    ]

    assert stale == []


def test_no_path_is_listed_twice():
    assert len(dict(suites.LISTED)) == len(suites.LISTED)


def test_every_file_is_collected_by_exactly_one_suite():
    def is_collected(file, suite):
        directories = map(str, PurePosixPath(file).parents[:-1])
        return all(suites.may_hold(path, suite) for path in (*directories, file))

    counts = {file: sum(is_collected(file, suite) for suite in suites.SUITES) for file in FILES}

    assert {file: count for file, count in counts.items() if count != 1} == {}


@pytest.mark.parametrize("package", PACKAGES)
def test_make_test_covers_every_package(package):
    assert any(file.startswith(f"tests/{package}/") for file in MAIN)


@pytest.mark.parametrize(
    ("file", "test"),
    [
        ("objstore_api/s3/live/test_objects.py", "test_bytes_of_any_size_come_back"),
        ("smoke/test_durability.py", "test_acknowledged_writes_survive_a_crash"),
        ("smoke/test_durability.py", "test_objects_survive_the_loss_of_the_database_and_a_drive"),
    ],
)
def test_make_test_has_s3_a_crash_and_a_rebuild_on_a_real_store(file, test):
    source = (REPOSITORY / "tests" / file).read_text()

    assert f"tests/{file}" in MAIN
    assert f"def {test}(" in source
    assert not re.search(r"mark\.(extended|chaos|clients|skip)", source)


def test_make_test_imports_no_optional_client():
    optional = re.compile(
        r"^(from|import) (playwright|deltalake|tests\.clients|tests\.support\.(mc|minio))\b", re.M
    )

    assert [file for file in MAIN if optional.search((REPOSITORY / file).read_text())] == []


def test_a_new_cluster_test_is_a_system_test():
    assert suites.suite_of("tests/cluster/test_new.py") == "system"
