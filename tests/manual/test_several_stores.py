"""The pages that need several hosts, regions or cells."""

from contextlib import ExitStack

import pytest

from tests.manual.examples import examples
from tests.manual.terminal import open_terminal
from tests.support.hosts import loopback_network

pytestmark = [pytest.mark.cluster, pytest.mark.extended, pytest.mark.timeout(900)]


def test_listed_hosts_form_a_cluster(tmp_path):
    listed, *_ = examples("how-to/cluster.md")
    network = loopback_network()
    (password := tmp_path / "password").write_text("a password of the test\n")
    with ExitStack() as stack:
        hosts = {
            f"{network}.{number}": stack.enter_context(
                open_terminal(OBJSTORE_CONSOLE_HOST="127.0.0.1")
            )
            for number in (1, 2)
        }
        # The hosts share a machine, so each has its own directories and names its address.
        urls = " ".join(
            f"http://{at}{one.directory}/mnt/disk{{1...2}}" for at, one in hosts.items()
        )
        for address, host in hosts.items():
            host.store.s3_host = address
            own = f"--address {address}:{host.environment['OBJSTORE_S3_PORT']}"
            host.replacements |= {
                "/etc/objstore/password": str(password),
                "'http://host{1...4}/mnt/disk{1...2}'": f"{own} {urls}",
            }
            host.start(listed, wait=False)
        for host in hosts.values():
            host.store.wait_until_ready()

        members = host.store.manage("cluster", "members")
        assert all(address in members for address in hosts)


def test_three_hosts_form_a_cluster_that_survives_the_first():
    _listed, found, invite, join, check = examples("how-to/cluster.md")
    before_the_loss, after_the_loss = examples("how-to/high-availability.md")
    _start, export, *_ = examples("getting-started.md")
    network = loopback_network()
    with open_terminal() as first, open_terminal() as second, open_terminal() as third:
        first.replacements["10.0.0.1"] = f"{network}.1"
        first.store.skip_migrations()
        first.start(found)
        for number, host in ((2, second), (3, third)):
            [token] = [word for word in first.run(invite).split() if "@" in word]
            host.replacements |= {
                "TOKEN": token,
                "10.0.0.2": f"{network}.{number}",
                "rack-2": f"rack-{number}",
            }
            host.start(join)
        first.run(export, check)

        for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_DEFAULT_REGION"):
            second.environment[name] = first.environment[name]
        second.run(before_the_loss)
        first.store.kill_everything()
        second.run(after_the_loss)


def test_a_region_serves_the_replicas_of_one_that_is_lost():
    create, link, write, wait, take_over = examples("how-to/failover.md")
    with open_terminal() as east, open_terminal() as west:
        for region in (east, west):
            region.getting_started()
            region.run(create)
        west.replacements["west"] = "east"
        for here, there in ((east, west), (west, east)):
            (here.directory / "secret.txt").write_text(there.store.access.secret_key)
            here.replacements |= {
                "https://west.example.com:9000": there.endpoint,
                "KEY": there.store.access.access_key,
            }
            here.run(link)
        east.run(write, wait)
        east.store.kill_everything()
        west.run(take_over)


def test_two_stores_join_a_namespace():
    found, join, use = examples("namespace.md")
    with open_terminal() as east, open_terminal(OBJSTORE_S3_REGION="eu-west-1") as west:
        for name, cell in (("east", east), ("west", west)):
            cell.getting_started()
            cell.replacements[f"{name}.example.org"] = "127.0.0.1"
        [token] = [one for one in east.run(found).split() if one.startswith("objstore-namespace-")]
        west.replacements["TOKEN"] = token
        west.run(join)
        east.run(use)
        east.run(*examples("namespace-failover.md"))
