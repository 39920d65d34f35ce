"""Runs Docker Compose against Podman."""

import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

from objstore_site.embedded import programs
from tests.image.build import IMAGE, PODMAN, podman
from tests.support.local_store import wait_for
from tests.support.repository import REPOSITORY

PREFIX = Path(sys.prefix) / "compose"
# On import, because the tests' network has no way out.
assert not programs.fetch(PREFIX, ["docker-compose"])


class Project:
    def __init__(self, file, directory, **variables):
        program, self.socket = PREFIX / "bin/docker-compose", directory / "podman.sock"
        self.command = [program, f"--file={REPOSITORY / file}", "--env-file=/dev/null"]
        self.variables = {"DOCKER_HOST": f"unix://{self.socket}", "HOME": str(directory)}
        self.variables |= variables

    def __call__(self, *arguments):
        return subprocess.check_output([*self.command, *arguments], env=self.variables, text=True)

    @contextmanager
    def engine(self):
        """Serves Docker's API. The project's containers and volumes are removed at both ends."""
        podman("tag", IMAGE, "docker.io/library/objstore")
        remove = ("--profile=*", "down", "--volumes", "--timeout=0")
        service = [*PODMAN, "system", "service", "--time=0", f"unix://{self.socket}"]
        with subprocess.Popen(service) as engine:
            try:
                wait_for(self.socket.exists, "Podman's socket")
                self(*remove)
                yield
            finally:
                try:
                    print(self("logs", "--tail=30"))
                    self(*remove)
                finally:
                    engine.terminate()
