"""A path that cannot be read is not a missing one."""

import errno
import os
from pathlib import Path

import pytest

from objstore_core.base.io import strict_paths
from tests.support.small_faults import fail_lookups

TESTS = ("exists", "is_dir", "is_file", "is_symlink")


@pytest.fixture
def tree(tmp_path):
    for name in ("a/b/one.json", "a/b/.hidden", "a/two.json", "c1/b/one.json", "file"):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()
    for name, target in {"link": "a", "dangling": "nowhere", "loop": "loop"}.items():
        (tmp_path / name).symlink_to(target)
    return tmp_path


@pytest.mark.parametrize("test", TESTS)
def test_a_healthy_disk_gives_the_answers_of_pathlib(tree, test):
    for name in ("a", "file", "link", "dangling", "loop", "absent", "file/below", "nul\0"):
        assert getattr(strict_paths, test)(tree / name) == getattr(tree / name, test)(), name


@pytest.mark.parametrize(
    "pattern", ["*", "*/", "*/*/*", "*/b/one.json", "a/*.json", "?[0-9]/*/", "file", "a/", "no/*"]
)
def test_a_healthy_disk_gives_the_listings_of_pathlib(tree, pattern):
    assert sorted(strict_paths.glob(tree, pattern)) == sorted(tree.glob(pattern))


def test_descendants_are_not_listed_through_links(tree):
    assert sorted(strict_paths.descendants(tree)) == sorted(tree.rglob("*"))
    assert list(strict_paths.descendants(tree / "absent")) == []


@pytest.mark.parametrize("test", TESTS)
@pytest.mark.parametrize("code", [errno.EIO, errno.EACCES, errno.ESTALE])
def test_a_failed_lookup_is_raised(tree, monkeypatch, test, code):
    fail_lookups(monkeypatch, tree / "file", code)

    with pytest.raises(OSError, match=os.strerror(code)):
        getattr(strict_paths, test)(tree / "file")


@pytest.mark.parametrize("pattern", ["*/*/*", "*/b/one.json", "a/*/", None])
def test_a_listing_fails_rather_than_omit_files(tree, monkeypatch, pattern):
    fail_lookups(monkeypatch, tree / "a/b")

    with pytest.raises(OSError, match="Input/output"):
        list(strict_paths.glob(tree, pattern) if pattern else strict_paths.descendants(tree))


def test_a_listing_skips_the_directories_of_other_users(tree, monkeypatch):
    fail_lookups(monkeypatch, tree / "a", errno.EACCES)
    (tree / "link").unlink()

    for pattern in ("*/b/one.json", "*/*/*.json"):
        found = [path.relative_to(tree) for path in strict_paths.glob(tree, pattern)]
        assert found == [Path("c1/b/one.json")]


def test_a_path_may_exist_unless_it_is_known_to_be_missing(tree, monkeypatch):
    fail_lookups(monkeypatch, tree / "a")

    found = [strict_paths.may_exist(tree / name) for name in ("file", "a/unknown", "absent")]

    assert found == [True, True, False]
