"""`make deploy-check`: docs/how-to/own-servers.md, followed in three network namespaces."""

import json
import os
import secrets
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, suppress
from pathlib import Path

import psutil
import pytest

from objstore_site.embedded import programs
from tests.manual.examples import examples
from tests.support.local_store import SMALL, wait_for
from tests.support.repository import REPOSITORY

FILL_IN, START, CREATE, INIT, GIVE_UP, ARCHIVE, RESTORE = (
    one.code for one in examples("how-to/own-servers.md")
)
START_PATRONI = next(line for line in START.splitlines() if "patroni_main" in line)
ADDRESSES = {f"HOST{number}": f"10.78.0.{number}" for number in (1, 2, 3)}
NOBODY = 65534
OBJSTORE = (
    f'objstore() {{ {sys.executable} -c "import objstore_site.cli as c; exit(c.main())" "$@"; }}'
)
NGINX = """
cd "$DATA"
for kind in client_body proxy fastcgi uwsgi scgi; do paths+="${kind}_temp_path $DATA/$kind; "; done
http="access_log off; $paths include $DATA/nginx.conf;"
echo "pid nginx.pid; events {} http { $http }" > main.conf
nginx -p "$DATA" -e nginx.log -c main.conf > /dev/null 2>&1
"""


def ip(command):
    return subprocess.check_output(["ip", *command.split()], text=True)


def signal_all(processes, number):
    for process in processes:
        with suppress(psutil.NoSuchProcess):
            process.send_signal(number)


def crash_databases(*hosts):
    """Like a power cut of these hosts, except that etcd keeps running."""
    processes = [one for host in hosts for one in host.database_processes()]
    signal_all(processes, signal.SIGSTOP)
    signal_all(processes, signal.SIGKILL)
    psutil.wait_procs(processes, timeout=30)


class Host:
    def __init__(self, root, number, password, switch):
        self.name, self.address = f"host{number}", ADDRESSES[f"HOST{number}"]
        self.data, self.namespace = root / self.name, f"{switch}-{number}"
        self.data.mkdir()
        os.chown(self.data, NOBODY, NOBODY)
        places = [Path(sys.executable), programs.etcd(), programs.redis_server()]
        self.environment = {
            **SMALL,
            **ADDRESSES,
            "PATH": ":".join([*(str(one.parent) for one in places), os.environ["PATH"]]),
            "HOME": str(self.data),
            "OBJSTORE_HOME": str(self.data / "home"),
            "OBJSTORE_NODES_DESCRIPTORS": "false",
            "NAME": self.name,
            "ADDRESS": self.address,
            "PASSWORD": password,
            "DATA": str(self.data),
            "POSTGRES_BIN": str(programs.postgresql(None)),
        }
        ip(f"netns add {self.namespace}")
        ip(f"-n {switch} link add {self.name} type veth peer name eth0 netns {self.namespace}")
        ip(f"-n {switch} link set {self.name} up master switch")
        for command in (
            f"addr add {self.address}/24 dev eth0",
            "link set eth0 up",
            "link set lo up",
        ):
            ip(f"-n {self.namespace} {command}")

    def run(self, script, *, check=True):
        user = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
        done = subprocess.run(
            ["ip", "netns", "exec", self.namespace, *user, "bash", "-ec", f"{OBJSTORE}\n{script}"],
            cwd=REPOSITORY,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )
        assert not (check and done.returncode), done.stdout + done.stderr + self.logs()
        return "" if done.returncode else done.stdout

    def serve(self, drives=""):
        self.run(f'(objstore run --s3-host 0.0.0.0 {drives}) > "$DATA/run.log" 2>&1 < /dev/null &')
        ready = 'grep "is ready" "$DATA/run.log"'
        wait_for(lambda: self.run(ready, check=False), self.name, within_s=240, tail=self.logs)

    def roles(self):
        listed = self.run('patronictl -c "$DATA/patroni.yml" list -f json', check=False)
        return {one["Member"]: one["Role"] for one in json.loads(listed or "[]")}

    def sql(self, statement, *, check=True):
        url = '"postgresql://postgres:$PASSWORD@$ADDRESS/postgres"'
        psql = f'"$POSTGRES_BIN/psql" -At {url} -c {shlex.quote(statement)}'
        return self.run(psql, check=check).strip()

    def postmaster(self):
        pid = (self.data / "postgresql" / "postmaster.pid").read_text().split()[0]
        return psutil.Process(int(pid))

    def wal_receiver(self):
        children = self.postmaster().children()
        return next(one for one in children if "walreceiver" in " ".join(one.cmdline()))

    def start_patroni(self):
        self.run(f'{START_PATRONI}\necho $! > "$DATA/patroni.pid"')

    def database_processes(self):
        patroni = psutil.Process(int((self.data / "patroni.pid").read_text()))
        return [patroni, self.postmaster(), *self.postmaster().children()]

    def take_snapshot(self):
        frozen = self.database_processes()
        signal_all(frozen, signal.SIGSTOP)
        self.run('cp -a "$DATA/postgresql" "$DATA/snapshot"')
        signal_all(frozen, signal.SIGCONT)

    def reset_to_snapshot(self):
        self.run('rm -r "$DATA/postgresql"; mv "$DATA/snapshot" "$DATA/postgresql"')

    def hide_waldump(self):
        self.run(
            'mkdir "$DATA/bin"; ln -s "$POSTGRES_BIN"/* "$DATA/bin"; rm "$DATA/bin/pg_waldump"'
        )
        self.environment["PATRONI_POSTGRESQL_BIN_DIR"] = str(self.data / "bin")

    def has_logged(self, text):
        return text in (self.data / "patroni.log").read_text()

    def logs(self):
        return "".join(f"\n{log}\n{log.read_text()[-1200:]}" for log in self.data.glob("*.log"))

    def kill(self):
        while pids := ip(f"netns pids {self.namespace}").split():
            for pid in pids:
                with suppress(ProcessLookupError):
                    os.kill(int(pid), signal.SIGKILL)


@pytest.fixture
def hosts():
    assert os.geteuid() == 0, "Network namespaces need root."
    switch, password = f"objstore-{secrets.token_hex(3)}", secrets.token_hex(24)
    with ExitStack() as stack:
        root = Path(tempfile.mkdtemp(prefix="objstore-test-"))
        stack.callback(shutil.rmtree, root, ignore_errors=True)
        root.chmod(0o755)
        ip(f"netns add {switch}")
        stack.callback(ip, f"netns delete {switch}")
        ip(f"-n {switch} link add switch up type bridge")
        made = []
        for number in (1, 2, 3):
            made.append(Host(root, number, password, switch))
            stack.callback(ip, f"netns delete {made[-1].namespace}")
            stack.callback(made[-1].kill)
        yield made


def wait_for_standbys(host):
    wanted = ["Leader", "Quorum Standby", "Quorum Standby"]
    wait_for(
        lambda: sorted(host.roles().values()) == wanted, "standbys", within_s=180, tail=host.logs
    )


def test_the_page_gives_a_cluster_that_survives_its_primary(hosts):
    first, *others = hosts
    for host in hosts:
        host.run(f'{FILL_IN}\n{START}\nmkdir "$DATA/disk1" "$DATA/disk2"')
    wait_for_standbys(first)
    others[0].run(CREATE)
    first.run(INIT)
    drives = '"$DATA/disk1" "$DATA/disk2"'
    first.serve(drives)
    for host in others:
        token = first.run("objstore cluster token").strip()
        host.run(f'objstore cluster join {token} --zone "$NAME" {drives}')
        host.serve()
    first.run("objstore backup create")
    first.run(ARCHIVE)
    wait_for_standbys(first)

    def status(section):
        return json.loads(first.run("objstore cluster status --json"))[section]

    assert status("service")["mode"] == "external"
    # PostgreSQL has just restarted, so backups are pending until the archived WAL is checked.
    wait_for(
        lambda: status("backups")["state"] == "ok",
        "backups",
        within_s=240,
        tail=lambda: str(status("backups")),
    )

    roles = first.roles()
    [primary] = [host for host in hosts if roles[host.name] == "Leader"]
    proxy = next(host for host in hosts if host is not primary)
    proxy.run(NGINX)
    keys = json.loads((first.data / "home" / "credentials.json").read_text())
    aws = (
        f"AWS_ACCESS_KEY_ID={keys['access_key']} AWS_SECRET_ACCESS_KEY={keys['secret_key']}"
        " aws --region us-east-1 --endpoint-url http://127.0.0.1:8080 s3"
    )
    proxy.run(f"{aws} mb s3://photos; echo before | {aws} cp - s3://photos/before")
    primary.kill()
    write = f"echo after | {aws} cp - s3://photos/after; echo done"
    wait_for(lambda: proxy.run(write, check=False), "a write", within_s=180, tail=proxy.logs)
    assert proxy.run(f"{aws} cp s3://photos/before -") == "before\n"


@pytest.fixture
def members(hosts):
    """The primary and its two standbys, without objstore."""
    for host in hosts:
        host.run(f'{FILL_IN}\n{START}\njobs -p %python > "$DATA/patroni.pid"')
    wait_for_standbys(hosts[0])
    roles = hosts[0].roles()
    return sorted(hosts, key=lambda host: roles[host.name] != "Leader")


def is_on_second_timeline(host):
    timeline = "SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)::int"
    return host.sql(timeline, check=False) == "2"


def wait_for_successor(hosts):
    def find():
        return next(filter(is_on_second_timeline, hosts), None)

    return wait_for(find, "a successor", within_s=180, tail=hosts[0].logs)


def test_a_switchover_does_not_promote_a_standby_that_lacks_a_commit(members):
    primary, slow, _ = members
    slow.wal_receiver().suspend()
    # More than the sockets buffer, so that the commit cannot reach the stalled standby.
    primary.sql("SELECT pg_logical_emit_message(true, '', repeat('x', 30000000))")
    primary.sql("CREATE TABLE acknowledged AS SELECT 1")
    switchover = f'patronictl -c "$DATA/patroni.yml" switchover --force --candidate {slow.name}'
    answer = primary.run(f"{switchover} 2>&1 || true")

    def find_successor():
        assert slow.roles().get(slow.name) != "Leader"
        return next(filter(is_on_second_timeline, members), None)

    # The former primary can win the election too.
    successor = wait_for(find_successor, "a successor", within_s=180, tail=lambda: answer)
    assert successor.sql("TABLE acknowledged") == "1"


def test_commits_wait_for_a_standby_after_the_only_running_member_has_crashed(members):
    primary, *standbys = members
    for host in standbys:
        host.run('kill "$(cat "$DATA/patroni.pid")"')

    def waits_for_any_standby():
        return primary.sql("SHOW synchronous_standby_names") == "ANY 1 (*)"

    wait_for(waits_for_any_standby, "the standbys' departure", within_s=60, tail=primary.logs)
    primary.postmaster().send_signal(signal.SIGQUIT)
    wait_for(lambda: is_on_second_timeline(primary), "a restart", within_s=120, tail=primary.logs)

    assert waits_for_any_standby()


@pytest.mark.parametrize("has_waldump", [True, False])
def test_a_primary_that_was_reset_to_a_snapshot_waits_for_a_successor(members, has_waldump):
    primary, *standbys = members
    primary.take_snapshot()
    primary.sql("CREATE TABLE acknowledged AS SELECT 1")
    crash_databases(*members)
    primary.reset_to_snapshot()
    if not has_waldump:
        primary.hide_waldump()

    def has_decided():
        return primary.has_logged("not starting PostgreSQL") or is_on_second_timeline(primary)

    primary.start_patroni()
    wait_for(has_decided, "the primary's start", within_s=120, tail=primary.logs)
    restart = 'patronictl -c "$DATA/patroni.yml" restart --force objstore "$NAME"'
    assert "not starting PostgreSQL" in primary.run(restart)
    for host in standbys:
        host.start_patroni()
    successor = wait_for_successor(members)

    assert successor.sql("TABLE acknowledged") == "1"
    assert primary.has_logged("up to the last checkpoint") is not has_waldump
    wait_for(
        lambda: primary.sql("TABLE acknowledged", check=False) == "1",
        "the former primary's return",
        within_s=120,
        tail=primary.logs,
    )


@pytest.mark.parametrize("has_waldump", [True, False])
def test_a_paused_cluster_restarts_a_current_primary_but_not_a_reset_one(members, has_waldump):
    primary, *_ = members
    control = 'patronictl -c "$DATA/patroni.yml"'
    restart = f'{control} restart --force objstore "$NAME"'
    stop = '"$POSTGRES_BIN/pg_ctl" -D "$DATA/postgresql" stop'
    primary.run(f'{control} pause --wait; {stop}; cp -a "$DATA/postgresql" "$DATA/snapshot"')
    if not has_waldump:
        patroni = psutil.Process(int((primary.data / "patroni.pid").read_text()))
        patroni.terminate()
        patroni.wait(60)
        primary.hide_waldump()
        primary.start_patroni()
        is_alive = 'curl -fs "http://$ADDRESS:8008/liveness" && echo yes'
        wait_for(lambda: primary.run(is_alive, check=False), "Patroni", within_s=60)
    assert "Success" in primary.run(restart)
    assert primary.sql("SHOW synchronous_standby_names").startswith("ANY 1")
    primary.sql("CREATE TABLE acknowledged AS SELECT 1")
    assert not primary.has_logged("not guaranteed to overlap")

    primary.run(stop)
    primary.reset_to_snapshot()

    assert "this copy is outdated" in primary.run(restart)


def test_a_diverged_primary_is_rewound_without_waldump(members):
    primary, *standbys = members
    receivers = [host.wal_receiver() for host in standbys]
    signal_all(receivers, signal.SIGSTOP)
    message = "SELECT pg_logical_emit_message(true, '', repeat('x', 30000000))"
    primary.sql(f"SET synchronous_commit = local; {message}; CREATE TABLE diverged ()")
    crash_databases(primary)
    signal_all(receivers, signal.SIGCONT)
    wait_for_successor(standbys).sql("CREATE TABLE later AS SELECT 1")

    primary.hide_waldump()
    primary.start_patroni()

    wait_for(
        lambda: primary.sql("TABLE later", check=False) == "1",
        "the former primary's return",
        within_s=120,
        tail=primary.logs,
    )
    assert primary.has_logged("pg_rewind exit code=0")


def wait_until_one_waits(hosts, absent):
    def waits():
        return any(one.has_logged(f"only {absent.name} may have the last commits") for one in hosts)

    wait_for(waits, "the wait", within_s=120, tail=hosts[0].logs)


def test_a_crashed_primary_starts_without_a_standby_that_the_operator_has_given_up(members):
    primary, standby, lost = members
    primary.sql("CREATE TABLE acknowledged AS SELECT 1")
    crash_databases(*members)
    primary.start_patroni()
    standby.start_patroni()
    wait_until_one_waits([primary], lost)

    primary.run(GIVE_UP)

    successor = wait_for_successor([primary, standby])
    assert successor.sql("INSERT INTO acknowledged TABLE acknowledged") == "INSERT 0 1"
    assert not list((primary.data / "postgresql").glob("start_*"))


def test_a_primary_that_has_lost_its_last_second_waits_for_the_standby_that_has_it(members):
    primary, lagging, confirming = members
    lagging.wal_receiver().suspend()
    patroni, *frozen = primary.database_processes()
    signal_all([patroni, *frozen], signal.SIGSTOP)
    primary.run('cp -a "$DATA/postgresql" "$DATA/snapshot"')
    signal_all(frozen, signal.SIGCONT)  # Patroni records no later position
    primary.sql("CREATE TABLE acknowledged AS SELECT 1")
    crash_databases(*members)
    primary.reset_to_snapshot()
    primary.start_patroni()
    lagging.start_patroni()
    wait_until_one_waits([primary], confirming)
    time.sleep(65)  # longer than it waits for a standby that does not start
    assert not any(map(is_on_second_timeline, members))

    confirming.start_patroni()

    assert wait_for_successor(members).sql("TABLE acknowledged") == "1"


def test_a_standby_that_was_reset_does_not_vote_for_one_that_lags(members):
    primary, lagging, confirming = members
    lagging.wal_receiver().suspend()
    confirming.take_snapshot()
    primary.sql("CREATE TABLE acknowledged AS SELECT 1")
    time.sleep(3)  # Patroni records the positions in each of its rounds
    crash_databases(*members)
    confirming.reset_to_snapshot()
    confirming.start_patroni()
    lagging.start_patroni()
    time.sleep(30)  # the lease ends, and an election would follow
    assert not any(map(is_on_second_timeline, members))

    primary.start_patroni()

    assert wait_for_successor(members).sql("TABLE acknowledged") == "1"


def test_a_standby_that_has_lost_its_last_second_leaves_the_election_to_the_primary(members):
    primary, lagging, confirming = members
    lagging.wal_receiver().suspend()
    primary.database_processes()[0].suspend()  # Patroni records no later position
    confirming.take_snapshot()
    primary.sql("CREATE TABLE acknowledged AS SELECT 1")
    crash_databases(*members)
    confirming.reset_to_snapshot()
    confirming.start_patroni()
    lagging.start_patroni()
    wait_until_one_waits([lagging, confirming], primary)

    primary.start_patroni()

    assert wait_for_successor(members).sql("TABLE acknowledged") == "1"


def test_restarted_standbys_elect_a_successor_to_a_primary_that_was_given_up(members):
    primary, *standbys = members
    crash_databases(*members)
    for host in standbys:
        host.start_patroni()
    wait_until_one_waits(standbys, primary)

    standbys[0].run(GIVE_UP)

    assert wait_for_successor(standbys).sql("CREATE TABLE later ()") == "CREATE TABLE"


def test_a_former_primary_is_rewound_and_returns_while_the_cluster_takes_writes(members):
    primary, *standbys = members
    crash_databases(primary)
    successor = wait_for_successor(standbys)
    successor.sql("CREATE TABLE later AS SELECT 1; CREATE TABLE busy ()")
    url = '"postgresql://postgres:$PASSWORD@$ADDRESS/postgres"'
    writes = "echo 'INSERT INTO busy SELECT \\watch 0.01'"
    successor.run(f'({writes} | "$POSTGRES_BIN/psql" {url}) > /dev/null 2>&1 &')

    primary.start_patroni()

    wait_for(
        lambda: primary.sql("TABLE later", check=False) == "1",
        "the former primary's return",
        within_s=120,
        tail=primary.logs,
    )
    assert primary.has_logged("pg_rewind exit code=0")
    assert int(primary.sql("SELECT count(*) FROM busy")) > 1


@pytest.fixture
def pgbackrest(hosts):
    # The version that Debian 12's pgBackRest was packaged for.
    prefix = Path(sys.prefix) / "postgresql-15"
    assert not programs.fetch(prefix, ["postgresql 15.*"])
    for host in hosts:
        host.environment["POSTGRES_BIN"] = str(prefix / "bin")
        paths = {
            "CONFIG": REPOSITORY / "deploy" / "backup" / "pgbackrest.conf",
            "REPO1_PATH": hosts[0].data / "repository",
            "PG1_PATH": host.data / "postgresql",
            **dict.fromkeys(["PG1_SOCKET_PATH", "LOCK_PATH", "LOG_PATH", "SPOOL_PATH"], host.data),
        }
        host.environment |= {f"PGBACKREST_{name}": str(path) for name, path in paths.items()}


def test_the_cluster_is_restored_from_the_backup_of_a_former_primary(pgbackrest, members):
    former, primary, other = members
    former.run(ARCHIVE)
    wait_for_standbys(former)
    # These servers run as `nobody`, whom the socket's peer authentication would refuse.
    former.sql("CREATE ROLE nobody LOGIN SUPERUSER; CREATE TABLE kept AS SELECT 1")
    former.run("pgbackrest --stanza=objstore stanza-create; pgbackrest --stanza=objstore backup")
    former.run(f'patronictl -c "$DATA/patroni.yml" switchover --force --candidate {primary.name}')
    assert wait_for_successor(members) is primary
    wait_for_standbys(primary)
    target = primary.sql("SELECT now()")
    primary.sql("DROP TABLE kept")
    primary.environment |= {"TARGET": target, "STANDBYS": f"{former.name} {other.name}"}

    primary.run(RESTORE)

    wait_for_standbys(primary)
    assert primary.sql("INSERT INTO kept TABLE kept") == "INSERT 0 1"
    for host in (former, other):
        wait_for(
            lambda host=host: host.sql("SELECT count(*) FROM kept", check=False) == "2",
            host.name,
            within_s=60,
            tail=host.logs,
        )
