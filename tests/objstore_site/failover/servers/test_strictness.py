"""While Patroni names no standby, commits wait, and a clone in progress does not confirm them."""

import shutil

from objstore_site.failover import clones, strictness
from objstore_site.failover.base_backup import Source
from tests.support.local_store import wait_for
from tests.support.postgres_servers import execute


def test_the_setting_applies_only_while_patroni_has_none(site, server):
    own = server.data / "postgresql.conf"
    shutil.copy(own, server.data / "postgresql.base.conf")
    shutil.chown(server.data / "postgresql.base.conf", own.stat().st_uid)

    def expect(names, patronis=""):
        own.write_text(f"include 'postgresql.base.conf'\n{patronis}")
        execute(server, "SELECT pg_reload_conf()")
        wait_for(lambda: execute(server, "SHOW synchronous_standby_names") == names, names)

    strictness.enforce(site, is_on=True)
    assert strictness.is_enforced(site)
    expect("ANY 1 (*)")
    expect("b", "synchronous_standby_names = 'b'")
    strictness.enforce(site, is_on=False)
    assert not strictness.is_enforced(site)
    expect("")


async def test_a_clone_takes_no_slot_and_so_reports_nothing_as_flushed(site, primary):
    execute(primary, "ALTER SYSTEM SET log_replication_commands = on")
    execute(primary, "SELECT pg_reload_conf()")
    wait_for(lambda: execute(primary, "SHOW log_replication_commands") == "on", "the log")

    await Source(site, site.membership.address).clone(clones.verified(site), 16)

    assert "START_REPLICATION" in primary.log.read_text()
    assert "SLOT" not in primary.log.read_text()
