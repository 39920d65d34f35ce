"""Only a session that outlasts a failover costs a process its life."""

import signal
import socket
import subprocess
from contextlib import ExitStack

import pytest

from objstore_site.failover import stuck_clients
from objstore_site.failover.roster import Profile
from objstore_site.system.marks import MARK

A, B, C = (Profile(name=f"host{n}", address=f"127.0.0.{n}") for n in (1, 2, 3))


@pytest.fixture
def connect(tmp_path, monkeypatch):
    """Starts a process of the home with a connection to A, whose server never answers."""
    with ExitStack() as stack:
        server = stack.enter_context(socket.create_server((A.address, 0)))
        monkeypatch.setattr(stuck_clients, "POSTGRES_PORT", server.getsockname()[1])
        monkeypatch.setattr(stuck_clients, "monotonic", lambda: 0)

        def start():
            with socket.create_connection(server.getsockname()) as session:
                client = subprocess.Popen(
                    ["/bin/sh", "-c", "echo; read line"],
                    stdin=session,
                    stdout=subprocess.PIPE,
                    env={MARK: str(tmp_path)},
                )
            stack.enter_context(client)
            stack.callback(client.kill)
            client.stdout.readline()
            return client

        yield start


def was_killed(client):
    client.terminate()
    return client.wait() == -signal.SIGKILL


@pytest.mark.parametrize(
    ("primaries", "waited_s", "is_ended"),
    [
        ([A, None, B], 10, True),
        ([A, B, C], 10, True),
        ([A, B], 9, False),
        ([A, None, A], 10, False),
        ([A, B, A], 10, False),
        ([B, A], 10, False),
    ],
)
async def test_a_client_of_a_silent_former_primary_is_ended(
    tmp_path, monkeypatch, connect, primaries, waited_s, is_ended
):
    guard, earlier = stuck_clients.StuckClients(tmp_path), connect()
    for primary in primaries:
        await guard.check(primary)
    later = connect()

    monkeypatch.setattr(stuck_clients, "monotonic", lambda: waited_s)
    await guard.check(primaries[-1])

    assert (was_killed(earlier), was_killed(later)) == (is_ended, False)
