"""A reader's terminal: a directory, exported variables, and the store that they lead to."""

import os
import re
import shlex
import subprocess
import sys
import time
from contextlib import contextmanager
from pathlib import Path

from tests.manual.examples import ends_with, examples
from tests.support.directories import store_directory
from tests.support.local_store import LocalStore, wait_for
from tests.support.repository import REPOSITORY

# The defaults, except for what a small or busy test machine needs.
SETTINGS = {
    "OBJSTORE_NODES_RESERVE_BYTES": "16MiB",
    "OBJSTORE_NODES_RESERVE_FRACTION": "0",
    "OBJSTORE_S3_WORKERS": "1",
    "OBJSTORE_BUCKET_LOGS_INTERVAL_S": "1",
}
TIMEOUT_S = 180


class Terminal:
    """Runs examples as written, except that `replacements` lead to the test's ports and paths."""

    def __init__(self, directory, settings, home):
        self.directory = directory
        self.python = sys.executable
        for name in ("bin", "srv", "media/usb", "mnt/disk1", "mnt/disk2", "mnt/disk3"):
            (directory / name).mkdir(parents=True)
        self.install("objstore", sys.executable, REPOSITORY / "manage.py")
        self.install("aws", sys.executable, "-m", "awscli")
        path = [directory / "bin", Path(sys.executable).parent, os.environ["PATH"]]
        programs = {"PATH": ":".join(map(str, path)), "PYTHONPATH": str(REPOSITORY)}
        self.store = LocalStore(directory / home, SETTINGS | programs | settings)
        self.store.directory = directory
        self.store.manage_command = ["objstore"]
        self.store.run_command = ["objstore", "run"]

        inherited = self.store.environment()
        self.endpoint = f"http://127.0.0.1:{inherited['OBJSTORE_S3_PORT']}"
        self.environment = {
            **{name: value for name, value in inherited.items() if not name.startswith("AWS_")},
            # An example that forgets its endpoint or key must not reach AWS.
            "AWS_ENDPOINT_URL": self.endpoint,
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_CONFIG_FILE": os.devnull,
            "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
        }
        self.replacements = {
            ":9000": f":{inherited['OBJSTORE_S3_PORT']}",
            ":9001": f":{inherited['OBJSTORE_CONSOLE_PORT']}",
            ":9091": f":{inherited['OBJSTORE_METRICS_PORT']}",
            "http://127.0.0.1:8080": self.store.swift_url,
            "0.0.0.0": "127.0.0.1",
            **{root: f"{directory}{root}" for root in ("/mnt/", "/media/", "/srv/")},
        }

    def install(self, name, *command):
        script = self.directory / "bin" / name
        script.write_text(f'#!/bin/sh\nexec {shlex.join(map(str, command))} "$@"\n')
        script.chmod(0o755)

    def start(self, example, *, wait=True):
        """Run an example whose last command is the store, and wait until that is ready."""
        script = re.sub(r"(?m)^(?=objstore (run|server)\b)", "exec ", self._local(example.code))
        self.store.run_command = ["bash", "-ec", script]
        self.store.start(wait=wait)

    def getting_started(self):
        """Start a store and export its credentials, as the first steps of that page do."""
        start, export, *_ = examples("getting-started.md")
        self.store.skip_migrations()
        self.start(start)
        self.store.console()[1].close()
        self.run(export)

    def run(self, *steps):
        """Run examples, check their status and output, and return what the last one printed."""
        for example in steps:
            printed = self._run(example)
        return printed

    def _run(self, example):
        attempts = []

        def has_its_result():
            if attempts:
                time.sleep(1)  # Each attempt starts processes; leave the store some CPU.
            attempts.append(done := self._attempt(example))
            if bool(done.returncode) != (example.mode == "fails"):
                return False
            return example.output is None or ends_with(done.stdout, self._local(example.output))

        def report():
            done = attempts[-1]
            wanted = f"{example.code}\nExpected:\n{example.output}"
            return f"{wanted}\nStatus {done.returncode}:\n{done.stdout}"

        if example.mode == "retry":
            wait_for(has_its_result, "the example's result", within_s=TIMEOUT_S, tail=report)
        else:
            assert has_its_result(), report()
        return attempts[-1].stdout

    def _attempt(self, example):
        script, saved = self._local(example.code), self.directory / "environment"
        if example.language == "python":
            script = shlex.join([self.python, "-c", script])
        script += f"\nenv -0 > {shlex.quote(str(saved))}"
        done = subprocess.run(
            ["bash", "-aeuo", "pipefail", "-c", script],
            cwd=self.directory,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=TIMEOUT_S,
            check=False,
        )
        if done.returncode == 0:
            self.environment = dict(one.split("=", 1) for one in saved.read_text().split("\0")[:-1])
        return done

    def _local(self, text):
        pattern = "|".join(map(re.escape, self.replacements))
        return re.sub(pattern, lambda found: self.replacements[found[0]], text)


@contextmanager
def open_terminal(home="var", **settings):
    with store_directory() as directory:
        terminal = Terminal(directory, settings, home)
        try:
            yield terminal
        finally:
            terminal.store.discard()
