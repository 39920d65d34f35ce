"""The mark on a damaged copy, read from its golden file."""

import shutil
from pathlib import Path

import pytest
from msgspec.structs import replace

from objstore_core.base.config import Config
from objstore_site.failover import members
from objstore_site.failover.site import Site
from objstore_site.hosts import joining


@pytest.mark.parametrize(("epoch", "is_barred"), [(7, True), (8, False)])
def test_a_deposed_copy_is_not_promoted_within_its_epoch(tmp_path, epoch, is_barred):
    config = Config.from_env({"OBJSTORE_HOME": str(tmp_path)})
    joining.init(config, "127.0.0.1", "a", use_ha=False)
    site = Site.of(config)
    site.directory.mkdir(exist_ok=True)
    shutil.copy(Path(__file__).with_name("damaged-v1.json"), site.directory / "damaged.json")

    settings = members.patroni_config(site, replace(site.stored_roster(), epoch=epoch), 100)

    assert settings["tags"] == {"nofailover": is_barred, "nosync": False}
