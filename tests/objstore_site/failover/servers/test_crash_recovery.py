"""A start waits for as long as PostgreSQL's recovery advances, and no longer."""

import pytest

from objstore_site.embedded import postgres
from objstore_site.system.waiting import NotInTime
from tests.support.postgres_servers import crash, execute

SEGMENTS = 12


def test_a_slow_recovery_outlasts_the_timeout_and_a_stuck_one_does_not(server, root, monkeypatch):
    monkeypatch.setattr(postgres, "REPORT_EVERY_S", 0)
    server.stop()
    control = server.data / "global" / "pg_control"
    after_shutdown = control.read_bytes()
    server.start()
    for _ in range(SEGMENTS):
        execute(server, "SELECT pg_logical_emit_message(true, '', ''), pg_switch_wal()")
    crash(server)
    # After a clean shutdown, PostgreSQL asks `restore_command` for each segment before it replays
    # its own. Here that takes a second, or lasts while the file `stuck` exists.
    control.write_bytes(after_shutdown)
    (server.data / "recovery.signal").touch()
    (root / "stuck").touch()
    stuck = f"while test -e {root}/stuck; do sleep 0.1; done"
    slow = f"{stuck}; case %f in *.*) ;; *) sleep 1; esac; false"
    server.settings |= {"restore_command": slow, "hot_standby": "off"}
    said = []
    server.on_progress = said.append

    with pytest.raises(NotInTime, match="for PostgreSQL to start"):
        server.start(timeout_s=1)
    (root / "stuck").unlink()
    server.start(timeout_s=SEGMENTS - 1)

    assert len({text for text in said if "MiB of WAL left to replay" in text}) > 2
