"""Three hosts in network namespaces on one bridge, and a load balancer beside the clients."""

import subprocess
from contextlib import contextmanager, suppress

import requests

from tests.support import balancers, hosts
from tests.support.local_store import wait_for

NETWORK, DRIVES = "10.77.0", 4
BALANCER = "http://127.0.0.1:8000"
# Frames for this address reach nobody, and the sender gets no error.
NOWHERE = "02:00:00:00:00:ff"
SETTINGS = {
    **{
        name: value
        for name, value in hosts.SETTINGS.items()
        if not ("_PACKING_" in name or "_AFTER_" in name or "_GRACE_" in name)
    },
    "OBJSTORE_S3_PORT": "9000",
    "OBJSTORE_CONSOLE_PORT": "9001",
    "OBJSTORE_METRICS_PORT": "9091",
    "OBJSTORE_NODE_PORT": "9101",
}


def ip(*commands):
    for command in commands:
        subprocess.run(["ip", *command.split()], check=True)


def answers(url):
    with suppress(requests.RequestException):
        return requests.get(url, timeout=8).ok
    return False


class Host(hosts.Host):
    def __init__(self, root, number):
        self.label = f"host{number}"
        super().__init__(
            root / self.label, f"{NETWORK}.{number}", f"zone{number}", SETTINGS, DRIVES
        )
        inside = ["ip", "netns", "exec", self.label]
        self.manage_command[:0] = inside
        self.run_command[:0] = inside
        self.run_command += ["--s3-host", "0.0.0.0", "--console-host", "0.0.0.0"]
        ip(
            f"netns add {self.label}",
            f"link add {self.label} up master switch type veth peer name eth0 netns {self.label}",
            f"-n {self.label} addr add {self.address}/24 dev eth0",
            f"-n {self.label} link set eth0 up",
            f"-n {self.label} link set lo up",
        )

    @property
    def endpoint(self):
        return f"http://{self.address}:9000"

    def is_ready(self):
        return answers(f"{self.endpoint}/ready")


@contextmanager
def cut(host, peers):
    """Silently drops all traffic between the host and these peers. Clients still reach both."""
    ends = [pair for peer in peers for pair in ((host, peer), (peer, host))]
    for one, other in ends:
        ip(f"-n {one.label} neigh replace {other.address} lladdr {NOWHERE} dev eth0 nud permanent")
    try:
        yield
    finally:
        for one, other in ends:
            ip(f"-n {one.label} neigh del {other.address} dev eth0")


class Cluster(hosts.Cluster):
    def __init__(self, root):
        super().__init__(root, SETTINGS, DRIVES)

    def new_host(self):
        self.hosts.append(Host(self.root, len(self.hosts) + 1))
        return self.hosts[-1]

    def others(self, host):
        return [other for other in self.hosts if other is not host]

    def recovered(self):
        """Waits until every host is ready and both standbys stream, and returns the primary."""
        for host in self.hosts:
            host.wait_until_ready()
        return self.settled()


def build(root, *, use_tls, program):
    ip(
        "link set lo up",
        "link add switch up address 02:00:00:00:00:01 type bridge",
        f"addr add {NETWORK}.254/24 dev switch",
    )
    cluster = Cluster(root)
    first = cluster.found(*(["--tls"] if use_tls else []))
    del first.run_command[-DRIVES:]  # it remembers them, and may later return as a joined host
    cluster.join(wait=False)
    cluster.join(wait=False)
    cluster.recovered()
    cluster.wait_for_policy("ec-6-3")
    text = first.manage("cluster", "proxy-config", program, "--listen", "127.0.0.1")
    balancers.start(program, text, root)
    wait_for(lambda: answers(f"{BALANCER}/ready"), program)
    return cluster
