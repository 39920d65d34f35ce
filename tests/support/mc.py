"""MinIO's command-line client, from conda-forge."""

import json
import subprocess
from functools import cache

import pytest

from benchmarks.peers import INSTALLED
from objstore_site.embedded import programs

TIMEOUT_S = 120


@cache
def _installed():
    # Never the one on the path: on Debian, `mc` is Midnight Commander.
    prefix = INSTALLED / "minio-client"
    return prefix / "bin" / "mc", programs.fetch(prefix, ["minio-client"])


class Mc:
    """mc with a configuration directory of its own. It knows only the aliases given to `alias`."""

    def __init__(self, directory):
        self.program, failure = _installed()
        if failure:
            pytest.skip(f"NOT TESTED: conda-forge gave no minio-client: {failure}")
        self.directory = directory
        self.environment = {"HOME": str(directory), "MC_CONFIG_DIR": str(directory / "mc")}
        (directory / "mc").mkdir(exist_ok=True)
        self._aliases = {}
        self._save()

    def alias(self, name, endpoint, access_key, secret_key):
        self._aliases[name] = {
            "url": endpoint,
            "accessKey": access_key,
            "secretKey": secret_key,
            "api": "s3v4",
            "path": "auto",
        }
        self._save()

    def attempt(self, *arguments, stdin=None):
        """Run a command, whether it succeeds or not."""
        return subprocess.run(
            [self.program, *map(str, arguments)],
            env=self.environment,
            cwd=self.directory,
            input=stdin or "",
            capture_output=True,
            text=True,
            timeout=TIMEOUT_S,
            check=False,
        )

    def run(self, *arguments, stdin=None):
        """The output of a command that must succeed."""
        done = self.attempt(*arguments, stdin=stdin)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def json(self, *arguments):
        """One document for each line that a successful command prints with `--json`."""
        return [json.loads(line) for line in self.run("--json", *arguments).splitlines() if line]

    def start(self, *arguments):
        """Start a command that goes on until it is killed."""
        return subprocess.Popen(
            [self.program, *map(str, arguments)],
            env=self.environment,
            cwd=self.directory,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def _save(self):
        config = {"version": "10", "aliases": self._aliases}
        (self.directory / "mc" / "config.json").write_text(json.dumps(config))
