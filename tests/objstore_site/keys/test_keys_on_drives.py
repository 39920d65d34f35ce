"""The drives and one secret give the keys back."""

import shutil

import pytest

from objstore_core.base import key_files
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.key_files import Kind
from objstore_site.home.contents import KEYS_FILE
from objstore_site.keys import export_format, exporting, on_drives
from tests.support.stopped_store import PASSWORD, config_of, stopped_store


@pytest.fixture(autouse=True)
def derivations(monkeypatch):
    """Cheap ones. The golden export holds the real parameters."""
    made, real = [], export_format.hashlib.scrypt
    monkeypatch.setattr(
        export_format.hashlib,
        "scrypt",
        lambda secret, **given: made.append(given) or real(secret, **given | {"n": 2}),
    )
    return made


def test_a_lost_home_gets_its_keys_back_with_the_last_password_only(tmp_path, derivations):
    home, drives = stopped_store(tmp_path)
    first, second = config_of(home), config_of(home, OBJSTORE_ROOT_SECRET_KEY="another-password")
    files = exporting.store_files(first)
    for config in (first, first, second):
        assert on_drives.maintain(config, drives) is None
    assert len(derivations) == 2
    shutil.rmtree(home)
    (drives[0] / KEYS_FILE).write_text("damaged")

    with pytest.raises(ConfigurationError, match="cannot be opened"):
        on_drives.fetch(first, drives)
    assert not home.exists()
    assert on_drives.fetch(second, drives)
    assert exporting.store_files(second) == files


def test_a_home_that_went_back_gets_the_rotated_key(tmp_path):
    home, drives = stopped_store(tmp_path)
    config, file = config_of(home), home / "keys" / "master.key"
    on_drives.maintain(config, drives)
    before, rotated = file.read_text(), key_files.read(Kind.MASTER, file).staged().activated()
    file.write_text(rotated.to_text())
    assert on_drives.update(config_of(home, OBJSTORE_ROOT_SECRET_KEY=""), drives[1:]) == 2
    file.write_text(before)

    assert on_drives.fetch(config, drives)
    assert key_files.read(Kind.MASTER, file) == rotated


def test_a_home_on_its_own_needs_the_flag_and_warns_until_the_keys_are_safe(tmp_path):
    home, drives = stopped_store(tmp_path, tmp_path / "home")

    def start(value):
        notice = on_drives.maintain(config_of(home, OBJSTORE_KEYS_ON_DRIVES=value), drives)
        return notice is not None, len(list(tmp_path.rglob(KEYS_FILE)))

    assert [start(one) for one in ("auto", "on", "auto", "off")] == [
        (True, 0),
        (False, 3),
        (False, 3),
        (True, 0),
    ]
    exporting.export_keys(config_of(home), tmp_path / "export", PASSWORD, overwrite=False)
    assert start("off") == (False, 0)


def test_a_master_key_that_was_kept_off_the_data_disks_stays_off(tmp_path):
    home, drives = stopped_store(tmp_path)
    moved = shutil.move(home / "keys" / "master.key", tmp_path)

    on_drives.maintain(config_of(home, OBJSTORE_CRYPTO_MASTER_KEY_FILE=moved), drives)

    assert not any(tmp_path.rglob(KEYS_FILE))


def test_a_passphrase_takes_the_place_of_the_root_password(tmp_path):
    home, drives = stopped_store(tmp_path)
    (tmp_path / "phrase").write_text("correct horse battery\r\n")

    on_drives.maintain(config_of(home, OBJSTORE_KEYS_PASSPHRASE_FILE=f"{tmp_path}/phrase"), drives)

    assert "master.key" in export_format.decrypt(
        (drives[2] / KEYS_FILE).read_bytes(), "correct horse battery"
    )


def test_the_flag_without_a_secret_is_refused(tmp_path):
    home, drives = stopped_store(tmp_path)
    config = config_of(home, OBJSTORE_ROOT_SECRET_KEY="", OBJSTORE_KEYS_ON_DRIVES="on")

    with pytest.raises(ConfigurationError, match="root password"):
        on_drives.maintain(config, drives)
