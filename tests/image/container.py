"""Runs the built image with Podman, in the network namespace of the tests."""

import json
import subprocess
import tempfile
import uuid

import psutil

from tests.image.build import IMAGE, PODMAN, common_options, podman
from tests.support.local_store import wait_for

MC_READY = ("mc", "ready", "local")


def output_of(*arguments, **options):
    """What a Podman command prints. It must succeed."""
    done = podman(*arguments, check=False, capture_output=True, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def wait_until_whole(name):
    """A write during a kill may lack a shard. The store must repair that by itself."""
    runs = []

    def is_whole():
        verify = ("objstore", "cluster", "verify", "--no-repair")
        runs.append(podman("exec", name, *verify, check=False, capture_output=True))
        return runs[-1].returncode == 0

    wait_for(is_whole, "all shards", within_s=300, tail=lambda: runs[-1].stdout + runs[-1].stderr)


def inspect(name):
    return json.loads(output_of("inspect", name))[0]


class Container:
    """The command is process 1. The root file system is always read-only."""

    def __init__(
        self, command, *, volumes, variables, entry=None, user=(0, 0), has_tmp=True, image=IMAGE
    ):
        self.name = f"objstore-{uuid.uuid4().hex}"
        options = [f"--name={self.name}", f"--user={user[0]}:{user[1]}", *common_options()]
        options += ["--read-only", "--read-only-tmpfs=false", "--add-host=minio:127.0.0.1"]
        # As in Docker and Kubernetes, an unknown uid gets no account, and no proxy is passed on.
        options += ["--passwd=false", "--http-proxy=false"]
        options += [f"--volume={outside}:{inside}" for inside, outside in volumes.items()]
        options += [f"--env={name}={value}" for name, value in variables.items()]
        if has_tmp:
            options.append("--tmpfs=/tmp:size=64m,mode=1777")
        if entry:
            options.append(f"--entrypoint={json.dumps(entry)}")
        self.arguments = ["run", *options, image, *command]

    def __enter__(self):
        self.log = tempfile.TemporaryFile("a+", errors="replace")
        self._attach(*self.arguments)
        return self

    def __exit__(self, *error):
        podman("rm", "--force", "--ignore", "--time=0", self.name)
        self.wait()
        print(self.output())
        self.log.close()

    def _attach(self, *arguments):
        self.client = subprocess.Popen(
            [*PODMAN, *arguments], stdin=subprocess.DEVNULL, stdout=self.log, stderr=self.log
        )

    def main_process(self):
        found = podman("inspect", "--format={{.State.Pid}}", self.name, capture_output=True)
        return psutil.Process(int(found.stdout))

    def output(self):
        self.log.seek(0)
        return self.log.read()

    def execute(self, *command):
        return podman("exec", self.name, *command, check=False, capture_output=True, timeout=300)

    def wait_until_healthy(self, check=MC_READY):
        self.wait_for_line("Starting the store")

        def is_healthy():
            assert self.client.poll() is None, self.output()
            return self.execute(*check).returncode == 0

        wait_for(is_healthy, "the health check", within_s=300, tail=self.output)

    def wait_for_line(self, text):
        wait_for(
            lambda: text in self.output() or self.client.poll() is not None, text, within_s=300
        )
        assert text in self.output()

    def wait(self):
        """Returns the exit status of the container."""
        return self.client.wait(120)

    def stop(self):
        podman("stop", "--time=120", self.name)
        return self.wait()

    def kill_and_start(self):
        podman("kill", self.name)
        self.wait()
        self.log.truncate(0)
        self._attach("start", "--attach", self.name)
