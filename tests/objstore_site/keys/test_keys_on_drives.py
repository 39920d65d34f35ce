"""The drives and one secret give the keys back."""

import json
import os
import shutil
from uuid import uuid4

import pytest

from objstore_core.base import key_files
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.key_files import Kind
from objstore_site.home.contents import KEYS_FILE
from objstore_site.keys import export_format, exporting, on_drives, wrapping_key
from storage_nodes.volumes import mounts
from tests.support.small_faults import FAULTS, GOLDEN, damage
from tests.support.stopped_store import PASSWORD, config_of, facts_of, stopped_store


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
    (home / "credentials.json").write_text(f'{{"secret_key": "{PASSWORD}"}}')
    files = exporting.store_files(first)
    for config in (first, first):
        assert on_drives.maintain(config, drives) is None
    assert len(derivations) == 1
    assert on_drives.maintain(second, drives) is None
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


def store_with_copies(root):
    home, drives = stopped_store(root)
    (home / "keys" / "django.key").write_text("a-key-for-sessions\n")
    (home / "credentials.json").write_text(json.dumps({"secret_key": PASSWORD}))
    assert on_drives.maintain(config_of(home), drives) is None
    return config_of(home), drives


def copies_on(drives, secret=PASSWORD):
    return [export_format.decrypt((one / KEYS_FILE).read_bytes(), secret) for one in drives]


def confirming(files):
    return lambda name, text: {} if name == "django.key" else {"all": text == files[name]}


WRONG = {
    "master.key": "ab" * 32,
    "node.key": json.dumps({"cluster": str(uuid4()), "key": "ab" * 32}),
    "django.key": "a-key",
    "credentials.json": '{"secret_key": "former"}',
}


@pytest.mark.parametrize("name", WRONG)
def test_a_bad_file_never_reaches_the_copies_and_is_renewed(tmp_path, monkeypatch, name):
    config, drives = store_with_copies(tmp_path)
    files, file = exporting.store_files(config), exporting.store_places(config)[name]
    for fault in (*FAULTS, "wrong"):
        if (name, fault) == ("django.key", "removal"):
            continue  # that asks for a new one
        file.write_text(WRONG[name]) if fault == "wrong" else damage(file, fault, monkeypatch)

        on_drives.maintain(config, drives, confirming(files))
        on_drives.update(config, drives, confirming(files))

        assert copies_on(drives) == [files] * 3, fault
        assert facts_of(config.home).present == drives
        assert on_drives.fetch(config, drives, confirming(files)) == [file]
        assert exporting.store_files(config) == files
    assert len(list(file.parent.glob(f"{name}.damaged-*"))) == len(FAULTS)


def test_only_the_database_lets_an_unrelated_key_replace_the_copies(tmp_path):
    config, drives = store_with_copies(tmp_path)
    config.crypto.master_key_file.write_text(WRONG["master.key"])
    files = exporting.store_files(config)

    assert on_drives.maintain(config, drives).is_critical
    assert on_drives.update(config, drives) == 0
    assert not on_drives.fetch(config, drives, confirming(files))
    assert on_drives.update(config, drives, confirming(files)) == 3


@pytest.mark.parametrize("fault", FAULTS)
def test_a_bad_copy_and_a_bad_wrapping_key_are_renewed(tmp_path, monkeypatch, fault):
    config, drives = store_with_copies(tmp_path)
    for file in (drives[0] / KEYS_FILE, wrapping_key.path(config)):
        damage(file, fault, monkeypatch)

        assert on_drives.maintain(config, drives) is None
        assert copies_on(drives) == [exporting.store_files(config)] * 3
        assert not on_drives.has_unknown_copy(config, drives)


def test_a_wrong_wrapping_key_encrypts_nothing_and_loses_its_fast_hash(tmp_path):
    config, drives = store_with_copies(tmp_path)
    file, golden = wrapping_key.path(config), (GOLDEN / "on-drives-2.json").read_text()
    file.write_text(json.dumps({"version": 1, "salt": "01" * 16, "key": "02" * 32, "check": "03"}))

    assert on_drives.maintain(config_of(config.home, OBJSTORE_ROOT_SECRET_KEY=""), drives)

    assert file.read_text() == golden
    assert copies_on(drives) == [exporting.store_files(config)] * 3


def test_off_is_remembered(tmp_path):
    config, drives = store_with_copies(tmp_path)

    on_drives.maintain(config_of(config.home, OBJSTORE_KEYS_ON_DRIVES="off"), drives)
    (config.home / "location.json").unlink()
    on_drives.maintain(config, drives)

    assert not any(tmp_path.rglob(KEYS_FILE))


@pytest.mark.parametrize("is_writable", [True, False])
@pytest.mark.parametrize(
    ("flag", "phrase"), [("auto", ""), ("on", ""), ("on", "disk1/phrase"), ("on", "phrase")]
)
def test_nothing_on_the_data_disks_opens_a_moved_master_key(
    tmp_path, monkeypatch, flag, phrase, is_writable
):
    config, drives = store_with_copies(tmp_path)
    moved = shutil.move(config.crypto.master_key_file, tmp_path)
    given = {"OBJSTORE_CRYPTO_MASTER_KEY_FILE": str(moved), "OBJSTORE_KEYS_ON_DRIVES": flag}
    if phrase:
        (tmp_path / phrase).write_text("correct horse battery")
        given["OBJSTORE_KEYS_PASSPHRASE_FILE"] = str(tmp_path / phrase)
    config = config_of(config.home, **given)
    files = exporting.store_files(config)
    monkeypatch.setattr("os.access", lambda path, _: is_writable or path != tmp_path)

    on_drives.maintain(config, drives, confirming(files))

    assert not any(config.home.rglob("on-drives.json"))
    if phrase == "phrase":
        assert copies_on(drives, "correct horse battery") == [files] * 3
    else:
        assert not any(tmp_path.rglob(KEYS_FILE))


def test_the_flag_without_a_secret_is_refused(tmp_path):
    home, drives = stopped_store(tmp_path)
    config = config_of(home, OBJSTORE_ROOT_SECRET_KEY="", OBJSTORE_KEYS_ON_DRIVES="on")

    with pytest.raises(ConfigurationError, match="root password"):
        on_drives.maintain(config, drives)


def test_a_new_key_for_django_replaces_the_copies(tmp_path):
    config, drives = store_with_copies(tmp_path)
    config.console.secret_key_file.write_text("after-a-leak")

    assert not on_drives.fetch(config, drives)
    assert on_drives.update(config, drives) == 3
    assert copies_on(drives[:1])[0]["django.key"] == "after-a-leak"


@pytest.mark.parametrize("flag", ["auto", "on", "off"])
@pytest.mark.parametrize("place", ["tmpfs", "overlay", "missing"])
def test_the_last_durable_copies_stay_and_follow_a_rotation(tmp_path, monkeypatch, flag, place):
    config, drives = store_with_copies(tmp_path)
    file = tmp_path / "secrets" / "master.key"
    file.parent.mkdir()
    config.crypto.master_key_file.rename(file)
    if place == "missing":
        file.unlink()
    else:
        table = [*mounts.table(), mounts.Mount(file.parent, file.parents[-1], kind=place)]
        monkeypatch.setattr(mounts, "table", lambda: table)
    given = {"OBJSTORE_CRYPTO_MASTER_KEY_FILE": str(file)}
    config = config_of(config.home, OBJSTORE_KEYS_ON_DRIVES=flag, **given)

    for _ in range(2):
        on_drives.fetch(config, drives)
        assert "still have copies" in str(on_drives.maintain(config, drives))
    rotated = key_files.read(Kind.MASTER, file).staged().activated().finished(1)
    file.write_text(rotated.to_text())
    assert on_drives.update(config, drives) == 3
    shutil.rmtree(file.parent)
    on_drives.fetch(config, drives)
    assert key_files.read(Kind.MASTER, file) == rotated

    exporting.export_keys(config, tmp_path / "export", PASSWORD, overwrite=False)
    on_drives.maintain(config, drives)
    assert any(tmp_path.rglob(KEYS_FILE)) == (flag != "off")


def test_kept_copies_of_a_read_only_key_open_only_with_the_secret(tmp_path, monkeypatch):
    config, drives = store_with_copies(tmp_path)
    secrets = tmp_path / "secrets"
    secrets.mkdir()
    moved = shutil.move(config.crypto.master_key_file, secrets)
    table = [*mounts.table(), mounts.Mount(secrets, secrets.parents[-1], kind="tmpfs")]
    monkeypatch.setattr(mounts, "table", lambda: table)
    monkeypatch.setattr("os.access", lambda path, _: path != secrets)
    config = config_of(config.home, OBJSTORE_CRYPTO_MASTER_KEY_FILE=str(moved))

    for _ in range(2):
        assert "still have copies" in str(on_drives.maintain(config, drives))

    assert not any(config.home.rglob("on-drives.json"))
    assert copies_on(drives) == [exporting.store_files(config)] * 3


@pytest.mark.parametrize("is_home_lost", [False, True])
def test_a_deleted_key_for_django_returns_only_with_a_lost_home(tmp_path, is_home_lost):
    config, drives = store_with_copies(tmp_path)
    file = config.console.secret_key_file
    former = file.read_text()
    shutil.rmtree(config.home) if is_home_lost else file.unlink()

    on_drives.fetch(config, drives)
    on_drives.maintain(config, drives)

    assert (file.read_text() == former) == is_home_lost
    assert {files["django.key"] for files in copies_on(drives)} == {file.read_text()}


@pytest.mark.parametrize("origin", ["fetched", "moved", "rotated"])
def test_a_key_that_the_previous_release_fetched_keeps_its_copies(tmp_path, origin):
    config, drives = store_with_copies(tmp_path)
    file, wrapping = tmp_path / "master.key", tmp_path / "on-drives.json"
    shutil.copyfile(config.crypto.master_key_file, file)
    stored = json.loads(wrapping_key.path(config).read_text())
    wrapping.write_text(json.dumps(stored | {"version": 1}))
    if origin != "fetched":
        os.utime(file if origin == "moved" else wrapping, (1, 1))
    config = config_of(config.home, OBJSTORE_CRYPTO_MASTER_KEY_FILE=str(file))

    for _ in range(2):
        is_warned = "still have copies" in str(on_drives.maintain(config, drives))
        assert any(tmp_path.rglob(KEYS_FILE)) == is_warned == (origin == "fetched")
