"""`keys export` and `keys import`, which use no database."""

import io
import json
from contextlib import contextmanager
from dataclasses import replace

import pytest
from django.core.management.base import CommandError

from objstore_core.base import crypto, key_files
from objstore_core.base.config import config, install, override
from objstore_core.base.errors import BadFormat
from objstore_core.base.key_files import Kind
from objstore_site.keys import export_format
from storage_nodes.node import keyfile
from tests.support.commands import run_json
from tests.support.repository import REPOSITORY

GOLDEN = REPOSITORY / "tests" / "golden"
EXPORT, PASSPHRASE = GOLDEN / "keys-export-1", "caf\u00e9 horse battery"
SHARED = {"keys/master.key", "keys/node.key", "keys/django.key", "credentials.json"}
OWN = {"keys/host.json", "keys/members.json", "keys/settings.json", "drives.json"}


@contextmanager
def at(home):
    with override(
        crypto={"master_key_file": home / "keys" / "master.key"},
        nodes={"key_file": home / "keys" / "node.key"},
        console={"secret_key_file": home / "keys" / "django.key"},
    ):
        install(replace(config(), home=home))
        yield


@pytest.fixture
def keys(monkeypatch):
    def command(home, *arguments, typed=PASSPHRASE + "\n"):
        monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(typed.encode())))
        with at(home):
            return run_json("keys", *map(str, arguments))

    return command


def contents(home):
    files = (path for path in home.rglob("*") if path.is_file() and path.name != "exported.json")
    return {str(path.relative_to(home)): path.read_bytes() for path in files}


def test_the_golden_export_restores_both_generations(keys, tmp_path):
    # As a Windows editor saves it, typed on a Mac.
    (tmp_path / "pass").write_text("\ufeffcafe\u0301 horse battery\r\n")
    home = tmp_path / "home"
    keys(home, "import", EXPORT, "--passphrase-file", tmp_path / "pass", typed="")

    assert set(contents(home)) == SHARED
    assert {(home / name).stat().st_mode & 0o777 for name in SHARED} == {0o600}
    for kind in Kind:
        assert contents(home)[f"keys/{kind}.key"] == (GOLDEN / f"{kind}-key-2").read_bytes()
    assert keyfile.load(home / "keys" / "node.key").secret == b"\x04" * 32
    with at(home):
        for sealed in json.loads((GOLDEN / "master-key-2-sealed.json").read_text()):
            assert crypto.open_sealed(bytes.fromhex(sealed), "golden") == b"secret"


def test_an_export_carries_every_file_unchanged(keys, tmp_path):
    first, second, export = tmp_path / "first", tmp_path / "second", tmp_path / "export"
    keys(first, "import", EXPORT, "--with-host")
    keys(first, "export", export)
    keys(second, "import", export, "--with-host")

    assert set(contents(first)) == SHARED | OWN
    assert contents(second) == contents(first)
    assert export.stat().st_mode & 0o777 == 0o600
    for target, flags, typed, message in (
        (export, [], PASSPHRASE, "--overwrite"),
        (first / "keys" / "master.key", ["--overwrite"], PASSPHRASE, "one of the files"),
        (tmp_path / "other", [], "short", "at least 12"),
        (tmp_path / "other", [], "", "Give a passphrase"),
    ):
        with pytest.raises(CommandError, match=message):
            keys(first, "export", target, *flags, typed=typed)
    with pytest.raises(CommandError, match="no master key"):
        keys(tmp_path / "empty", "export", tmp_path / "other")
    assert contents(second) == contents(first)
    assert not (tmp_path / "other").exists()


def test_a_wrong_passphrase_changes_nothing(keys, tmp_path):
    with pytest.raises(CommandError, match="passphrase is wrong"):
        keys(tmp_path / "home", "import", EXPORT, typed="another passphrase")
    assert not (tmp_path / "home").exists()


@pytest.mark.parametrize(
    ("change", "message"),
    [
        (lambda text: text[:200], "damaged"),
        (lambda text: text[:100] + text[100:120].swapcase() + text[120:], "damaged"),
        (lambda text: text.replace(b"keys 1", b"keys 2"), "unknown version"),
        (lambda text: b"\xff\x00", "not made by"),
    ],
)
def test_a_damaged_export_is_told_from_a_wrong_passphrase(change, message):
    with pytest.raises(BadFormat, match=message):
        export_format.decrypt(change(EXPORT.read_bytes()), PASSPHRASE)


def test_another_key_is_replaced_only_on_request_and_a_copy_is_kept(keys, tmp_path):
    crypto.key_file(tmp_path / "keys" / "master.key")
    before = contents(tmp_path)
    with pytest.raises(CommandError, match=r"differs from .*master\.key"):
        keys(tmp_path, "import", EXPORT)
    assert contents(tmp_path) == before

    keys(tmp_path, "import", EXPORT, "--replace")
    [copy] = (tmp_path / "keys").glob("master.key.*")
    assert copy.read_bytes() == before["keys/master.key"]
    assert contents(tmp_path)["keys/master.key"] == (GOLDEN / "master-key-2").read_bytes()


def test_import_adds_generations_and_never_drops_one(keys, tmp_path):
    master = tmp_path / "keys" / "master.key"
    master.parent.mkdir()
    master.write_text("01" * 32)
    assert keys(tmp_path, "import", EXPORT)["master.key"] == "updated"

    newer = key_files.read(Kind.MASTER, master).staged().activated()
    key_files.install(Kind.MASTER, master, newer)
    assert keys(tmp_path, "import", EXPORT, "--replace")["master.key"].startswith("kept")
    assert key_files.read(Kind.MASTER, master) == newer
