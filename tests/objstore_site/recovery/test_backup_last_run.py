"""`objstore backup` finds the destination that the store was started with."""

from dataclasses import replace

from objstore_core.base.config import config, override
from objstore_site.home import last_run
from storage_nodes.node import keyfile
from tests.support.local_store import LocalStore


def test_another_shell_uses_the_stores_destination_unless_it_names_one(tmp_path):
    keyfile.load_or_create(tmp_path / "keys" / "node.key")
    with override(replace(config(), home=tmp_path), backup={"destination": f"{tmp_path}/share"}):
        last_run.record(config())

    assert (
        f"{tmp_path}/share has no folder" in LocalStore(tmp_path).command("backup", "list").stderr
    )
    other = LocalStore(tmp_path, {"OBJSTORE_BACKUP_DESTINATION": f"{tmp_path}/other"})
    assert f"{tmp_path}/other has no folder" in other.command("backup", "list").stderr
