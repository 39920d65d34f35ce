"""Hosts of one cluster on loopback addresses, set up with the commands that users run."""

import os
import secrets
import shutil
import signal
from contextlib import contextmanager, suppress

from benchmarks import processes
from objstore_site.failover.reports import read_view
from objstore_site.home import membership
from tests.support.accounts import client_for
from tests.support.directories import store_directory
from tests.support.local_store import SMALL, LocalStore, wait_for

SETTINGS = {**SMALL, "OBJSTORE_NODES_DESCRIPTORS": "false"}


def loopback_network():
    """The embedded servers have fixed ports, so each cluster takes addresses of its own."""
    return f"127.{100 + secrets.randbelow(100)}.{secrets.randbelow(250)}"


class Host(LocalStore):
    def __init__(self, root, address, zone, settings, drives):
        super().__init__(root / "home", settings)
        self.root, self.address, self.zone = root, address, zone
        self.drives = [root / f"disk{number}" for number in range(drives)]
        self.make_directories()

    @property
    def name(self):
        return membership.node_name(self.home)

    @property
    def view(self):
        return read_view(self.home)

    @property
    def endpoint(self):
        return f"http://{self.s3_host}:{self.environment()['OBJSTORE_S3_PORT']}"

    def make_directories(self):
        for drive in self.drives:
            drive.mkdir(parents=True)

    def freeze(self):
        for pid in processes.of_home(self.home):
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGSTOP)

    def kill(self):
        """All processes at one moment, so that none can react to another's end."""
        self.freeze()
        self.kill_everything()

    def wipe(self):
        self.kill()
        shutil.rmtree(self.root)
        self.make_directories()


class Cluster:
    def __init__(self, root, settings, drives):
        self.root, self.settings, self.drives = root, settings, drives
        self.network, self.hosts, self.access = loopback_network(), [], None

    def new_host(self, zone=None, address=None):
        number = len(self.hosts) + 1
        address = address or f"{self.network}.{number}"
        root = self.root / f"host{number}"
        self.hosts.append(Host(root, address, zone or f"zone{number}", self.settings, self.drives))
        return self.hosts[-1]

    def found(self, *options, **place):
        first = self.new_host(**place)
        first.skip_migrations()
        first.manage("cluster", "init", "--address", first.address, "--zone", first.zone, *options)
        first.run_command += map(str, first.drives)
        first.start()
        self.access = first.access
        return first

    def join(self, host=None, *, wait=True, **place):
        inviting = next(one for one in self.hosts if one.has_runner() and one is not host)
        host = host or self.new_host(**place)
        token = inviting.manage("cluster", "token")
        where = ("--address", host.address, "--zone", host.zone)
        host.manage("cluster", "join", token, *where, *map(str, host.drives))
        host.start(wait=wait)
        return host

    def client(self, host):
        keys = (self.access.access_key, self.access.secret_key)
        return client_for(host.endpoint, *keys, retries={"max_attempts": 10, "mode": "standard"})

    @property
    def running(self):
        return [host for host in self.hosts if host.has_runner()]

    def settled(self, members=3):
        """Waits until all running members follow one primary, and returns that host."""

        def primary():
            for host in self.running:
                view = host.view
                if view and view.primary == host.name and len(view.roster.members) == members:
                    voters = len(view.roster.voters) == (members if members >= 3 else 1)
                    is_synchronous = members >= 3
                    ready = [
                        one
                        for one in view.standbys
                        if one.is_streaming and one.is_synchronous == is_synchronous
                    ]
                    anchored = bool(view.roster.anchor) != is_synchronous
                    faults = any(health.faults for health in view.health.values())
                    if voters and anchored and len(ready) == members - 1 and not faults:
                        return host
            return None

        return wait_for(primary, f"{members} members", within_s=240, tail=self.log_tail)

    def wait_for_policy(self, name):
        def is_chosen():
            return self.running[0].sql("SELECT policy FROM default_policy") == [(name,)]

        wait_for(is_chosen, f"the policy {name}", tail=self.log_tail)

    def wait_until_data_survives_a_host(self):
        def survives():
            status = self.running[0].manage_json("cluster", "status")
            stored = (status["stored"]["tolerance"]["nodes"], status["stored"]["journal"]["nodes"])
            return all(stored) and status["feed"]["journal_lag_s"] == 0

        wait_for(survives, "the data to be on several hosts", within_s=240, tail=self.log_tail)

    def log_tail(self):
        return "\n".join(f"===== {host.root.name}\n{host.log_tail()}" for host in self.hosts)


@contextmanager
def cluster_of_hosts(settings=SETTINGS, drives=1):
    with store_directory() as root:
        cluster = Cluster(root, settings, drives)
        try:
            yield cluster
        finally:
            for host in cluster.hosts:
                host.kill()
