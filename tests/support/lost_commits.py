"""Makes members of a real cluster miss or lose their last commits."""

import shutil
import signal
import subprocess
import time
from contextlib import contextmanager, suppress

import psutil
from botocore.exceptions import BotoCoreError, ClientError

from benchmarks import processes
from objstore_site.home.directory import Home
from tests.support.hosts import cluster_of_hosts
from tests.support.local_store import wait_for


@contextmanager
def three_hosts():
    """A settled cluster with the object `photos/before`."""
    with cluster_of_hosts() as made:
        made.found()
        for host in [made.join(wait=False), made.join(wait=False)]:
            host.wait_until_ready()
        client = made.client(made.settled())
        client.create_bucket(Bucket="photos")
        client.put_object(Bucket="photos", Key="before", Body=b"before")
        made.wait_until_data_survives_a_host()
        yield made


def named(host, text):
    """The host's processes with this text in their command line."""
    found = []
    for pid in processes.of_home(host.home):
        with suppress(psutil.NoSuchProcess):
            if text in " ".join(psutil.Process(pid).cmdline()):
                found.append(psutil.Process(pid))
    return found


def dispatcher(host):
    found = [pid for pid, role in processes.of_home(host.home).items() if role == "dispatcher"]
    assert found
    return map(psutil.Process, found)


def postgres(host):
    pid = int((Home(host.home).database / "postmaster.pid").read_text().split()[0])
    return [psutil.Process(pid), *psutil.Process(pid).children()]


def send(number, receivers):
    for one in receivers:
        with suppress(psutil.NoSuchProcess):
            one.send_signal(number)


def stall(standby):
    [receiver] = named(standby, "walreceiver")
    receiver.suspend()


def take_snapshot(host):
    frozen = postgres(host)
    send(signal.SIGSTOP, frozen)
    subprocess.run(["cp", "-a", Home(host.home).database, host.root / "snapshot"], check=True)
    send(signal.SIGCONT, frozen)


def reset_to_snapshot(host):
    shutil.rmtree(Home(host.home).database)
    (host.root / "snapshot").rename(Home(host.home).database)


def cut_power(cluster, spared=None):
    """The spared host is only frozen."""
    for host in cluster.hosts:
        host.freeze()
    for host in cluster.hosts:
        if host is not spared:
            host.kill()


def lose_the_last_commit(cluster, *, is_recorded=False, body=b"acknowledged", spares_standby=False):
    """Returns the stopped primary, the standby without the commit, and the one with it."""
    primary = cluster.settled()
    lagging, confirming = (host for host in cluster.hosts if host is not primary)
    client = cluster.client(primary)
    # Neither the journal, the drives' marks nor etcd learn of the commit.
    for host in cluster.hosts:
        send(signal.SIGSTOP, dispatcher(host))
    stall(lagging)
    if not is_recorded:
        send(signal.SIGSTOP, named(primary, "patroni_main"))
    take_snapshot(primary)
    if body:
        client.put_object(Bucket="photos", Key="acknowledged", Body=body)
    else:
        primary.sql("CREATE TABLE unjournaled ()")
    if is_recorded:
        time.sleep(3)  # Patroni records the position in each of its rounds
    cut_power(cluster, spared=confirming if spares_standby else None)
    reset_to_snapshot(primary)
    return primary, lagging, confirming


def read(cluster, host, key):
    try:
        return cluster.client(host).get_object(Bucket="photos", Key=key)["Body"].read()
    except BotoCoreError, ClientError:
        return None


def wait_for_merge(cluster, host):
    def is_merged():
        return read(cluster, host, "acknowledged") == b"acknowledged"

    wait_for(is_merged, "the merge", within_s=300, tail=cluster.log_tail)


def wait_for_drives_ahead(cluster, host):
    def is_ahead():
        return host.sql("SELECT count(*) FROM drive_coverage WHERE state = 'ahead'") != [(0,)]

    wait_for(is_ahead, "a drive's mark", within_s=200, tail=cluster.log_tail)
