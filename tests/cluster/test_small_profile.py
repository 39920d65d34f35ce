"""`deploy/small.yaml`, the settings for a host with one disk and 1 GiB."""

import pytest

from benchmarks.footprint import peak_under_load_mib
from benchmarks.own_store import own_store
from objstore_core.base.config import Config
from objstore_site.embedded.servers import LocalServers
from objstore_site.home.directory import Home
from objstore_site.processes.usable import refuse_unusable_settings
from tests.support.repository import REPOSITORY

PROFILE = {"OBJSTORE_CONFIG": str(REPOSITORY / "deploy/small.yaml")}


def test_the_profile_is_usable_and_reaches_postgresql(tmp_path):
    config = Config.from_env(PROFILE | {"OBJSTORE_HOME": str(tmp_path)})
    refuse_unusable_settings(config)
    settings = LocalServers.of(config, Home(tmp_path)).postgres.settings
    assert (settings["shared_buffers"], settings["maintenance_work_mem"]) == ("32MB", "16MB")


@pytest.mark.cluster
@pytest.mark.extended
def test_a_small_store_under_load_leaves_room_for_the_system():
    with own_store(PROFILE, has_one_drive=True) as store:
        store.wait_for_console()
        assert peak_under_load_mib(store) < 850
