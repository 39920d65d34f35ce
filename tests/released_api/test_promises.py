"""The comparison with a release finds breaks, accepts compatible changes and needs the history."""

import subprocess
import sys
from importlib import import_module

import pytest

from tests.released_api import __main__ as command
from tests.released_api.promises import PAGE, breaks, listed_names
from tests.support.repository import REPOSITORY

PROJECT = '[project.scripts]\nsample = "released_sample:put"\n'
SOURCE = """
from dataclasses import dataclass
LIMIT = 1
_private = 2
def put(bucket, key, size=0): ...
@dataclass
class Row:
    first: int = 0
    second: int = 0
class _Base:
    def close(self, force=False): ...
class Reader(_Base):
    def __init__(self): self.offset = 0
    @property
    def length(self): ...
"""


@pytest.fixture
def release(tmp_path, monkeypatch):
    """Commit `SOURCE` and further files, and return the path of the module."""

    def commit(files=()):
        files = {"released_sample.py": SOURCE, "pyproject.toml": PROJECT, **dict(files)}
        for name, text in files.items():
            (tmp_path / name).parent.mkdir(exist_ok=True)
            (tmp_path / name).write_text(text)
        git = ["git", "-c", "user.name=Test", "-c", "user.email=test@example.com"]
        for arguments in (["init", "-q"], ["add", "."], ["commit", "-qm", "Release"]):
            subprocess.run([*git, *arguments], cwd=tmp_path, check=True)
        monkeypatch.syspath_prepend(tmp_path)
        return tmp_path / "released_sample.py"

    yield commit
    sys.modules.pop("released_sample", None)


@pytest.mark.parametrize(
    ("old", "new", "broken"),
    [
        ("LIMIT", "MAXIMUM", "LIMIT"),
        ("size=0", "size", "put"),
        ("size=0", "*, size=0", "put"),
        ("size=0", "size=0, /", "put"),
        ("bucket, key", "key, bucket", "put"),
        ("bucket, key", "bucket, name", "put"),
        ("def put", "async def put", "put"),
        ("    second", "    added: int = 0\n    second", "Row"),
        ("(_Base)", "", "Reader.close"),
        (", force=False", "", "Reader.close"),
        ("self.offset", "self._offset", "Reader.offset"),
        ("@property", "", "Reader.length"),
        ("size=0", "size=0, tags=None", None),
        ("_private", "ADDED", None),
        ("LIMIT = 1", "def __getattr__(name): return {'LIMIT': 1}.get(name)", None),
    ],
)
def test_only_an_incompatible_change_is_reported(release, tmp_path, old, new, broken):
    release().write_text(SOURCE.replace(old, new))

    names = [line.partition(":")[0] for line in breaks(tmp_path, "HEAD")]

    assert names == ([f"released_sample.{broken}"] if broken else [])


def test_a_removed_module_and_entry_point_are_reported(release, tmp_path):
    release().unlink()
    (tmp_path / "pyproject.toml").write_text("[project]")

    assert list(breaks(tmp_path, "HEAD")) == [
        "released_sample: cannot be imported (No module named 'released_sample')",
        "entry point scripts/sample: removed",
    ]


def test_a_moved_module_is_compared_through_its_alias(release, tmp_path):
    release({"core/errors.py": "NoSuchKey = PermanentRedirect = Unknown = 1"})
    (tmp_path / "core/errors.py").unlink()

    assert list(breaks(tmp_path, "HEAD")) == ["core.errors.Unknown: removed"]


def test_a_later_release_promises_what_its_own_page_lists(release, tmp_path):
    release({PAGE: "| `released_sample` | `put` | Unlike `LIMIT` |"}).write_text("")
    (tmp_path / PAGE).write_text("")

    assert list(breaks(tmp_path, "HEAD")) == ["released_sample.put: removed"]


def test_the_exit_status_tells_of_a_break_or_missing_history(release, tmp_path, capsys):
    release()
    assert command.check(tmp_path, ["HEAD"]) == 0

    assert command.check(tmp_path, ["64b3c7ce"]) == 2
    assert "git fetch --unshallow" in capsys.readouterr().err

    (tmp_path / "pyproject.toml").write_text("[project]")
    assert command.check(tmp_path, ["HEAD"]) == 1


def test_the_names_on_the_page_exist():
    listed = listed_names((REPOSITORY / PAGE).read_text())

    assert "temporary_store" in listed["objstore_pytest"]
    for module, names in listed.items():
        assert set(names) <= set(dir(import_module(module)))
