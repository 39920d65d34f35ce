"""Hosts at neighbouring stages of a rotation trust each other, and none can skip a stage."""

import shutil
import ssl
from contextlib import suppress

import pytest
from psycopg.conninfo import conninfo_to_dict

from objstore_core.base.config import Config
from objstore_core.base.errors import ConfigurationError, InvalidRequest
from objstore_site.failover import certificates, retired_passwords, rotation
from objstore_site.failover.rotation import Stage, Step
from objstore_site.failover.site import Site
from objstore_site.hosts import joining
from objstore_site.keys import cluster_password
from tests.support.repository import REPOSITORY

NEW, OTHER = "cd" * 24, "ef" * 24


@pytest.fixture
def config(tmp_path):
    made = Config.from_env({"OBJSTORE_HOME": str(tmp_path)})
    joining.init(made, "127.0.0.1", "a")
    return made


def connects(client, server):
    there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
    ends = (
        certificates.client_context(client.membership, client.rotation).wrap_bio(back, there),
        certificates.server_context(server.membership, server.rotation).wrap_bio(there, back, True),
    )
    try:
        for end in ends * 3:
            with suppress(ssl.SSLWantReadError):
                end.do_handshake()
    except ssl.SSLError:
        return False
    return True


def test_each_stage_talks_to_the_one_before_and_the_last_locks_the_former_password_out(config):
    first = before = Site.of(config)
    for stage in Stage:
        for _ in range(2):
            rotation.advance(config.home, Step(password=NEW, stage=stage))
        now = Site.of(config)
        assert connects(before, now)
        assert connects(now, before)
        before = now
    assert not connects(first, now)
    assert (now.membership.password, now.rotation) == (NEW, None)
    assert conninfo_to_dict(first.database_hosts(first.stored_roster()))["password"] == NEW


def test_a_rotation_can_be_abandoned_only_before_it_signs(config):
    for password in (OTHER, NEW):
        rotation.advance(config.home, Step(password=password, stage=Stage.TRUST))
    with pytest.raises(InvalidRequest, match="another stage"):
        rotation.advance(config.home, Step(password=NEW, stage=Stage.USE))
    rotation.advance(config.home, Step(password=NEW, stage=Stage.SIGN))
    for password in (OTHER, "short"):
        with pytest.raises(InvalidRequest):
            rotation.advance(config.home, Step(password=password, stage=Stage.TRUST))
    assert (rotation.read(config.home).new, rotation.read(config.home).stage) == (NEW, Stage.SIGN)
    with pytest.raises(ConfigurationError, match="being rotated"):
        joining.issue_token(config, "http://127.0.0.1:9100")


def test_the_golden_file_is_read_and_written_unchanged(config):
    golden, file = REPOSITORY / "tests/golden/rotation-1.json", config.home / "keys/rotation.json"
    shutil.copy(golden, file)
    rotation.write(config.home, rotation.read(config.home))
    assert file.read_text() == golden.read_text()


def test_a_store_without_high_availability_is_told_what_to_do(tmp_path):
    config = Config.from_env({"OBJSTORE_HOME": str(tmp_path)})
    joining.init(config, "127.0.0.1", "a", use_ha=False)
    with pytest.raises(InvalidRequest, match="enable-ha"):
        cluster_password.prepare(Site.of(config), print)
    with pytest.raises(InvalidRequest, match="DATABASE_URL"):
        cluster_password.prepare(None, print)


def test_the_golden_retired_passwords_replace_a_damaged_file(config):
    file, retired = config.home / "keys/retired-passwords.json", {rotation.fingerprint("ab" * 24)}
    file.write_bytes(b"\xff noise")

    retired_passwords.add(config.home, retired)

    assert file.read_text() == (REPOSITORY / "tests/golden/retired-passwords-1.json").read_text()
    assert retired_passwords.read(config.home) == retired
