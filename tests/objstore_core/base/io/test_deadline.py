"""Deadlines for whole exchanges, against real libraries and peers that never finish."""

import asyncio
import socket
import subprocess
import sys
import threading
import uuid

import boto3
import pytest
import redis
import requests
import urllib3
from botocore.config import Config
from kombu import Connection

from objstore_core.base.io import deadline
from tests.support.certificates import write_certificate
from tests.support.dripping import HTTP_BODY, HTTP_HEAD, dripping
from tests.support.nodes import wait_until
from tests.support.repository import REPOSITORY

LONG_S = 60


@pytest.fixture
def name():
    return f"peer {uuid.uuid4().hex}"


def expire(name, function, has_begun):
    """Let a call expire once it is under way, and wait until the library has given up too."""
    ended, caller = threading.Event(), []

    def watched():
        caller.append(deadline._current.get())
        try:
            function()
        finally:
            ended.set()

    # A slow machine may need longer than the deadline just to connect.
    def keep_alive():
        while not has_begun() and not ended.wait(0.01):
            for pending in caller:
                pending.context.copy().run(deadline.progress)

    threading.Thread(target=keep_alive, daemon=True).start()
    with pytest.raises(deadline.Expired, match=f"{name} did not answer within 0.5 s"):
        deadline.call(name, watched, timeout_s=0.5)
    assert ended.wait(LONG_S)


def s3(peer):
    client = boto3.client(
        "s3",
        endpoint_url=peer.url,
        aws_access_key_id="a",
        aws_secret_access_key="b",
        region_name="us-east-1",
        config=Config(retries={"total_max_attempts": 2, "mode": "standard"}),
    )
    return lambda: client.get_object(Bucket="bucket", Key="key")["Body"].read()


def amqp(peer):
    return Connection(f"amqp://127.0.0.1:{peer.port}", connect_timeout=LONG_S).connect


@pytest.mark.parametrize(
    ("start", "client"),
    [
        (HTTP_HEAD, lambda peer: lambda: requests.get(peer.url, timeout=LONG_S)),
        (HTTP_BODY, lambda peer: lambda: urllib3.request("GET", peer.url, retries=2)),
        (HTTP_BODY, s3),
        (b"+", lambda peer: redis.Redis("127.0.0.1", peer.port, retry=None).ping),
        (b"\x01\x00\x00\x00\x01\x00\x00", amqp),
    ],
    ids=["requests", "urllib3", "boto3", "redis", "kombu"],
)
def test_a_dripping_peer_is_cut_off_and_its_thread_is_freed(name, start, client):
    with dripping(start) as peer:
        expire(name, client(peer), lambda: peer.accepted)
        wait_until(lambda: not peer.connected())


def test_a_dripping_tls_peer_is_cut_off(name, tmp_path):
    write_certificate(pem := tmp_path / "peer.pem")
    with dripping(HTTP_BODY, pem) as peer:
        expire(name, lambda: requests.get(peer.url, verify=pem), lambda: peer.accepted)
        wait_until(lambda: not peer.connected())


def test_a_socket_that_another_thread_reads_can_be_interrupted(name):
    ours, theirs = socket.socketpair()
    reader = threading.Thread(target=ours.recv, args=(1,), daemon=True)
    reader.start()

    def wait():
        with deadline.interrupting(ours):
            reader.join()

    with ours, theirs:
        expire(name, wait, lambda: True)


def test_results_and_errors_pass_through(name):
    def fail():
        raise TimeoutError("the library's own")

    assert deadline.call(name, lambda: 7, timeout_s=LONG_S) == 7
    assert asyncio.run(deadline.acall(name, lambda: 8, timeout_s=LONG_S)) == 8
    with pytest.raises(TimeoutError, match="the library's own"):
        deadline.call(name, fail, timeout_s=LONG_S)


def test_progress_moves_the_deadline_until_the_caller_gives_up(name):
    def transfer():
        before = deadline._current.get().expires
        deadline.progress()
        return deadline._current.get().expires > before

    assert deadline.call(name, transfer, timeout_s=LONG_S)

    given_up, raised = threading.Event(), threading.Event()

    def late():
        given_up.wait()
        with pytest.raises(deadline.Expired):
            deadline.progress()
        raised.set()

    with pytest.raises(deadline.Expired):
        deadline.call(name, late, timeout_s=0.3)
    given_up.set()
    assert raised.wait(LONG_S)


async def test_calls_that_cannot_be_interrupted_hold_only_their_own_threads(name):
    release, begun = threading.Event(), []

    def hang():
        begun.append(1)
        release.wait()

    calls = [
        asyncio.create_task(deadline.acall(name, hang, timeout_s=LONG_S))
        for _ in range(deadline.MAX_THREADS + 5)
    ]
    await asyncio.to_thread(wait_until, lambda: len(begun) == deadline.MAX_THREADS)
    with pytest.raises(deadline.Expired, match="did not answer within"):
        await deadline.acall(name, hang, timeout_s=0.01)
    for one in calls:
        one.cancel()
    await asyncio.wait(calls)

    with pytest.raises(deadline.Expired, match="earlier calls"):
        deadline.call(name, hang, timeout_s=LONG_S)
    assert deadline.call(f"other {name}", lambda: 1, timeout_s=LONG_S) == 1
    assert sum(one.name == name for one in threading.enumerate()) == deadline.MAX_THREADS

    release.set()
    wait_until(lambda: all(one.pool.destination != name for one in list(deadline._abandoned)))
    assert deadline.call(name, lambda: 2, timeout_s=LONG_S) == 2
    assert len(begun) == deadline.MAX_THREADS


def test_a_hung_call_does_not_keep_the_process_or_its_children_from_working():
    program = """
import os, threading
from objstore_core.base.io import deadline
deadline.call("peer", int, timeout_s=60)
if not os.fork():
    os._exit(deadline.call("peer", lambda: 7, timeout_s=30))
assert os.waitstatus_to_exitcode(os.wait()[1]) == 7
try:
    deadline.call("peer", threading.Event().wait, timeout_s=0.2)
except deadline.Expired:
    print("expired")
"""
    done = subprocess.run(
        [sys.executable, "-c", program], cwd=REPOSITORY, capture_output=True, timeout=LONG_S
    )
    assert (done.returncode, done.stdout) == (0, b"expired\n")
