"""The units under systemd, installed with the commands of deploy/README.md: `make systemd-test`."""

import json
import re

import pytest

from tests.image.systemd_host import SystemdHost
from tests.image.uploads import Uploads, wait_for_page
from tests.support.local_store import wait_for
from tests.support.repository import REPOSITORY

SECTION = (REPOSITORY / "deploy/README.md").read_text().split("\n## systemd\n")[1].split("\n## ")[0]
ACCOUNT, COMMAND, ONE_UNIT, UNIT_PER_PROCESS = re.findall(r"```sh\n(.*?)```", SECTION, re.S)
OWN_SERVERS = """
# The sandbox of Debian's unit cannot be set up in this container.
cat > /etc/systemd/system/redis-server.service <<END
[Service]
User=redis
ExecStart=redis-server --save ""
[Install]
WantedBy=multi-user.target
END
pg_conftool set max_connections 500
pg_conftool set port 5432  # the package takes another if this one is in use during the build
systemctl enable --now postgresql redis-server
runuser -u postgres -- psql -c "CREATE USER objstore REPLICATION PASSWORD 'secret'"
runuser -u postgres -- createdb --owner=objstore --encoding=UTF8 --template=template0 objstore
echo DATABASE_URL=postgresql://objstore:secret@127.0.0.1/objstore >> /etc/objstore/environment
echo REDIS_URL=redis://127.0.0.1/0 >> /etc/objstore/environment
"""
# A database where deploy/ha/patroni.yml puts it.
BACKED_UP_SERVER = """
ln -s 15 /usr/lib/postgresql/16
install -d -o postgres /var/lib/objstore-ha /mnt/backup/objstore
cp deploy/backup/pgbackrest.conf /etc/
cp deploy/backup/objstore-backup.* /etc/systemd/system/
runuser -u postgres -- bash -e <<'END'
export PGHOST=/var/lib/objstore-ha PATH=/usr/lib/postgresql/16/bin:$PATH
export PGDATA=$PGHOST/postgresql
initdb
echo "archive_command = 'pgbackrest --stanza=objstore archive-push %p'" >> $PGDATA/postgresql.conf
pg_ctl start --log=$PGHOST/log --options="-k $PGHOST --archive_mode=on"
createdb objstore
psql objstore -c 'CREATE TABLE version AS SELECT 1 AS id'
END
"""


@pytest.fixture
def host():
    host = SystemdHost()
    try:
        host.create()
        host.boot()
        yield host
    finally:
        host.remove()


def assert_hardened(host, unit):
    process = f"/proc/{host.show(unit, 'MainPID')}"
    status, mounts = host.run(f"cat {process}/status"), host.run(f"cat {process}/mountinfo")
    assert "NoNewPrivs:\t1" in status
    assert f"Uid:\t{host.run('id -u objstore')}\t" in status
    assert " /usr ro," in mounts
    assert " /etc ro," in mounts


def crash(host, unit):
    pid = host.show(unit, "MainPID")
    host.run(f"systemctl kill --signal=KILL --kill-whom=main {unit}")
    wait_for(lambda: host.show(unit, "MainPID") not in ("0", pid), f"the restart of {unit}")


def assert_survives_kills_and_a_reboot(host, units):
    wait_for_page("http://127.0.0.1:9000/ready")
    key = json.loads(host.run("cat /var/lib/objstore/credentials.json"))
    uploads = Uploads("http://127.0.0.1:9000", key["access_key"], key["secret_key"])
    for unit in units:
        assert_hardened(host, unit)
        uploads.add(unit)
        crash(host, unit)
    uploads.verify()
    # A write during a kill may lack a shard. The store must repair that by itself.
    verify = f"{COMMAND}objstore cluster verify --no-repair && echo is-whole || true"
    wait_for(lambda: "is-whole" in host.run(verify), "all shards", within_s=300)
    assert "password" in wait_for_page("http://127.0.0.1:9001/")
    assert "objstore_" in wait_for_page("http://127.0.0.1:9091/metrics")

    uploads.add("before the reboot")
    host.reboot()
    uploads.add("after the reboot")
    uploads.verify()
    host.run(f"{COMMAND}objstore backup create")
    log = host.run("journalctl --output=cat --identifier=systemd")
    failures = re.findall(r"^(objstore\S*)\.service: Failed with result '(.*)'", log, re.M)
    assert failures == [(unit, "signal") for unit in units]
    return log


def test_one_unit_runs_the_whole_store(host):
    host.run(ACCOUNT + "install -d -o objstore /mnt/disk{1,2,3}")
    host.run(COMMAND + "objstore run /mnt/disk{1,2,3} &> /tmp/first-run &")
    wait_for_page("http://127.0.0.1:9000/ready")
    host.run("systemctl kill --signal=INT --kill-whom=main 'run-*.service'")
    wait_for(lambda: not host.run("systemctl --no-legend list-units 'run-*.service'"), "its end")
    host.run(ONE_UNIT)

    assert_survives_kills_and_a_reboot(host, ["objstore"])


def test_a_unit_for_each_process_and_the_database_stops_last(host):
    host.run(ACCOUNT + OWN_SERVERS + COMMAND + UNIT_PER_PROCESS)

    log = assert_survives_kills_and_a_reboot(host, re.findall(r"objstore\S*@\w+", UNIT_PER_PROCESS))

    flushed = log.rindex("Stopped objstore-worker@journal")
    assert log.rindex("Stopped objstore@gateway") < log.rindex("Stopping objstore-worker@journal")
    assert flushed < log.rindex("Stopping objstore-node@1")
    assert flushed < log.rindex("Stopping postgresql@")


def test_the_timer_makes_up_for_a_missed_backup(host):
    host.run(BACKED_UP_SERVER)
    host.run("touch --date='2 days ago' /var/lib/systemd/timers/stamp-objstore-backup.timer")

    host.run("systemctl enable --now objstore-backup.timer")

    wait_for(lambda: host.show("objstore-backup", "ExecMainCode") != "0", "the backup's end")
    assert host.show("objstore-backup", "Result") == "success"
    assert "Verified a backup of 1 versions." in host.run("journalctl --sync; journalctl")
