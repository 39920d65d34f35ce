"""Metrics of homes that share no directory."""

import fcntl
import json
import subprocess
import sys
from contextlib import ExitStack, contextmanager, suppress

import requests

from objstore_core.base.config import override
from objstore_core.base.observability import metrics
from tests.support.local_store import free_ports, wait_for
from tests.support.repository import REPOSITORY


def is_up(port):
    with suppress(requests.ConnectionError):
        return requests.get(f"http://127.0.0.1:{port}/health", timeout=30).ok


@contextmanager
def metrics_port(home, port):
    command = [sys.executable, "-m", "objstore_site.serve", "metrics", f"--home={home}"]
    with subprocess.Popen([*command, f"--metrics-port={port}"], cwd=REPOSITORY) as process:
        try:
            wait_for(lambda: is_up(port), "the metrics port")
            yield
        finally:
            process.terminate()


def test_peers_count_once_and_their_counters_outlast_them(tmp_path):
    ports, directories = free_ports(3), [tmp_path / name / "run" / "metrics" for name in "ab"]
    # Itself, another home under two names, a port that is closed and one that is invalid.
    peers = (*(f"127.0.0.1:{port}" for port in ports), f"localhost:{ports[1]}", "127.0.0.1:x")
    with override(metrics={"peers": peers}):
        with ExitStack() as running:
            for directory, port, count in zip(directories, ports, (1, 10), strict=False):
                directory.mkdir(parents=True)
                rows = {one.name: [[[], count]] for one in (metrics.put_objects, metrics.in_flight)}
                lock = running.enter_context((directory / "gateway.alive").open("w"))
                fcntl.flock(lock, fcntl.LOCK_EX)
                (directory / "gateway.json").write_text(json.dumps(rows))
                running.enter_context(metrics_port(directory.parents[1], port))
            together = metrics.exposition(directories[0])
        afterwards = metrics.exposition(directories[0])

    assert "\ns3_put_object_total 11.0\n" in together
    assert "\ns3_requests_in_flight 11.0\n" in together
    assert "\ns3_put_object_total 11.0\n" in afterwards
    assert "\ns3_requests_in_flight 0.0\n" in afterwards


def test_a_role_brings_its_own_metrics_port_and_takes_it_along(process_environment, tmp_path):
    port = free_ports(1)[0]
    command = [sys.executable, "-m", "objstore_site.serve", "beat", "--with-metrics"]
    command += [f"--home={tmp_path}", f"--metrics-port={port}"]
    with subprocess.Popen(command, cwd=REPOSITORY, env=process_environment) as beat:
        try:
            wait_for(lambda: is_up(port), "the metrics port")
            assert requests.get(f"http://127.0.0.1:{port}/ready", timeout=30).text == "READY\n"
            assert requests.get(f"http://127.0.0.1:{port}/metrics", timeout=30).ok
        finally:
            beat.kill()
    wait_for(lambda: not is_up(port), "the metrics port to end")
