"""A home on a volume without sockets, hard links or RENAME_EXCHANGE."""

import errno
import os
import shutil
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest.mock import Mock

import pytest

from objstore_core.base.io.files import create_durably
from objstore_site.home import database_path, sockets
from objstore_site.system import temporary
from storage_nodes.volumes import volume


@pytest.fixture
def home(tmp_path, monkeypatch):
    for name in ("home/run", "tmp"):
        (tmp_path / name).mkdir(parents=True)
    home = tmp_path / "home"
    monkeypatch.setattr(sockets, "LONGEST_SOCKET_DIRECTORY", 1000)
    monkeypatch.setattr(temporary, "writable_directories", lambda: [home, tmp_path / "tmp"])
    monkeypatch.setattr(
        volume, "capabilities", lambda path: volume.Capabilities(sockets=home not in path.parents)
    )
    sockets.choose(home)
    return home


def test_sockets_leave_the_volume_and_are_found_with_another_tmpdir(home, tmp_path, monkeypatch):
    monkeypatch.setattr(temporary, "writable_directories", lambda: [tmp_path])
    assert sockets.directory(home).parent == tmp_path / "tmp"

    sockets.choose(home)

    assert sockets.directory(home).parent == tmp_path / "tmp"


def test_the_directory_is_made_again_after_a_reboot(home):
    (place := sockets.directory(home)).rmdir()

    sockets.choose(home)

    assert place.is_dir()


def test_a_copy_does_not_use_the_sockets_of_its_original(home, tmp_path):
    copy = shutil.copytree(home, tmp_path / "copy")

    assert sockets.directory(copy) == copy / "run"


def test_rival_makers_of_a_key_agree_without_hard_links(tmp_path, monkeypatch):
    monkeypatch.setattr(os, "link", Mock(side_effect=OSError(errno.EOPNOTSUPP, "no links")))

    def create(text):
        create_durably(tmp_path / "key", text)
        return (tmp_path / "key").read_text()

    with ThreadPoolExecutor(8) as pool:
        assert len(set(pool.map(create, "abcdefgh"))) == 1
    assert os.listdir(tmp_path) == ["key"]


@pytest.mark.parametrize(("renames", "version"), [(1, "old"), (2, "new"), (3, "new")])
def test_an_interrupted_exchange_leaves_a_database(tmp_path, monkeypatch, renames, version):
    new, data = tmp_path / "new", tmp_path / "postgresql"
    for directory, text in ((new, "new"), (data, "old")):
        directory.mkdir()
        (directory / "PG_VERSION").write_text(text)
    done = []

    def rename(source, target):
        done.append(os.rename(source, target))
        if len(done) == renames:
            raise SystemExit

    monkeypatch.setattr(Path, "rename", rename)
    with pytest.raises(SystemExit):
        database_path._exchange_in_steps(new, data)

    database_path.finish_exchange(data)

    assert (data / "PG_VERSION").read_text() == version
