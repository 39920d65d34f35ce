"""Three hosts on a bridge, set up from deploy/ha, with nginx in this process's namespace."""

import os
import secrets
import subprocess
import sys
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from string import Template

import psycopg
import requests

from objstore_site.local import programs
from tests.support.local_store import SMALL, LocalStore, wait_for
from tests.support.repository import REPOSITORY

PROGRAMS = Path(sys.prefix) / "cluster-test"
ADDRESSES = {f"HOST{number}": f"10.77.0.{number}" for number in (1, 2, 3)}
PASSWORD = secrets.token_hex(16)
HOSTS = ",".join(ADDRESSES.values())
DATABASE_URL = f"postgresql://objstore:{PASSWORD}@{HOSTS}/objstore?connect_timeout=2"
REDIS_URL = f"redis+sentinel://:{PASSWORD}@{HOSTS}/objstore"
SERVICES = ("etcd", "patroni", "redis", "sentinel")
NOBODY = 65534
SETTINGS = {
    **{
        name: value
        for name, value in SMALL.items()
        if not ("_PACKING_" in name or "_AFTER_" in name)
    },
    "OBJSTORE_S3_HOST": "0.0.0.0",
    "OBJSTORE_S3_PORT": "9000",
    # The namespaces share a kernel, and with it the nodes' Unix sockets.
    "OBJSTORE_NODES_DESCRIPTORS": "false",
}


def ip(*commands):
    for command in commands:
        subprocess.run(["ip", *command.split()], check=True)


def get(url):
    """The response if it is a success."""
    with suppress(requests.RequestException):
        return requests.get(url, timeout=5) or None


class Host(LocalStore):
    def __init__(self, root, number):
        self.name, self.address = f"host{number}", ADDRESSES[f"HOST{number}"]
        self.data, self.services = root / self.name, {}
        super().__init__(self.data / "home", SETTINGS)
        self.inside = ["ip", "netns", "exec", self.name]
        self.run_command[:0] = self.manage_command[:0] = self.inside
        self.drives = [str(self.data / f"disk{n}") for n in range(4)]
        for drive in self.drives:
            Path(drive).mkdir(parents=True)
        os.chown(self.data, NOBODY, NOBODY)
        ip(
            f"netns add {self.name}",
            f"link add {self.name} up master switch type veth peer name eth0 netns {self.name}",
            f"-n {self.name} addr add {self.address}/24 dev eth0",
            f"-n {self.name} link set eth0 up",
            f"-n {self.name} link set lo up",
        )
        values = {
            "NAME": self.name,
            "ADDRESS": self.address,
            "DATA": self.data,
            "PASSWORD": PASSWORD,
        }
        for file in (REPOSITORY / "deploy" / "ha").glob("*.*"):
            text = Template(file.read_text()).safe_substitute(
                ADDRESSES | values, POSTGRES_BIN=programs.postgresql(None)
            )
            if file.name == "redis.conf" and number > 1:
                text += f"replicaof {ADDRESSES['HOST1']} 6379\n"
            (self.data / file.name).write_text(text)

    @property
    def access(self):
        return replace(super().access, endpoint="http://127.0.0.1:9000")

    @property
    def database_url(self):
        return f"{DATABASE_URL}&target_session_attrs=read-write"

    def is_ready(self):
        return bool(get(f"http://{self.address}:9000/ready"))

    def has_role(self, role):
        return bool(get(f"http://{self.address}:8008/{role}"))

    def plug(self, *, is_connected):
        ip(f"link set {self.name} {'master switch' if is_connected else 'nomaster'}")

    def serve(self, *names):
        unprivileged = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
        commands = {
            "etcd": [PROGRAMS / "bin" / "etcd", "--config-file", "etcd.yml"],
            "patroni": [*unprivileged, sys.executable, "-m", "patroni", "patroni.yml"],
            "redis": [programs.redis_server(), "redis.conf"],
            "sentinel": [programs.redis_server(), "sentinel.conf", "--sentinel"],
        }
        for name in names:
            with (self.data / f"{name}.log").open("ab") as log:
                self.services[name] = subprocess.Popen(
                    self.inside + commands[name],
                    cwd=self.data,
                    stdout=log,
                    stderr=log,
                    env={"PATH": os.environ["PATH"]},
                )

    def reboot(self):
        self.stop()
        for name in reversed(SERVICES):
            self.services[name].terminate()
            self.services[name].wait()
        self.serve(*SERVICES)


def settled_primary(hosts):
    """Waits for one primary whose two standbys both count towards its quorum."""

    def primary():
        others = [host for host in hosts if not host.has_role("quorum")]
        return len(others) == 1 and others[0].has_role("primary") and others[0]

    return wait_for(primary, "a primary with two standbys", within_s=240)


def build(root):
    ip(
        "link set lo up",
        "link add switch up address 02:00:00:00:00:01 type bridge",
        "addr add 10.77.0.254/24 dev switch",
    )
    first, *others = hosts = [Host(root, number) for number in (1, 2, 3)]
    for host in hosts:
        host.serve(*SERVICES)
    with psycopg.connect(
        host=settled_primary(hosts).address, user="postgres", password=PASSWORD, autocommit=True
    ) as database:
        database.execute(f"CREATE USER objstore PASSWORD '{PASSWORD}' IN ROLE pg_read_all_stats")
        database.execute("CREATE DATABASE objstore OWNER objstore")
    servers = ("--set", f"database.url={DATABASE_URL}", "--set", f"redis.url={REDIS_URL}")
    first.manage("cluster", "init", "--address", first.address, "--zone", first.name, *servers)
    first.run_command += first.drives
    first.start()
    for host in others:
        host.manage(
            "cluster", "join", first.manage("cluster", "token"), "--zone", host.name, *host.drives
        )
        host.start()
    temporary = "".join(
        f"{kind}_temp_path {root}/{kind};"
        for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    )
    (root / "nginx.conf").write_text(
        f"user root root; pid {root}/nginx.pid; events {{}}"
        f" http {{ access_log off; {temporary} include {first.data}/nginx.conf; }}"
    )
    subprocess.run(
        [
            PROGRAMS / "sbin" / "nginx",
            "-p",
            root,
            "-e",
            root / "nginx.log",
            "-c",
            root / "nginx.conf",
        ],
        check=True,
    )
    return hosts
