"""A container that boots systemd, and cannot change the machine that it runs on.

The units' hardening needs CAP_SYS_ADMIN. The container has it only in a user namespace, whose root
is an unprivileged user outside, and owns nothing there but the container's cgroup.
"""

import os
import uuid
from pathlib import Path

import psutil

from tests.image.build import HOST, common_options, podman
from tests.image.container import inspect, output_of
from tests.support.local_store import wait_for
from tests.support.repository import REPOSITORY

ROOT_UID = 2_000_000
BOOT = "mount -t cgroup2 cgroup2 /sys/fs/cgroup && exec /lib/systemd/systemd"


class SystemdHost:
    def __init__(self):
        self.name = f"objstore-{uuid.uuid4().hex}"

    def create(self):
        options = [f"--name={self.name}", *common_options(), "--http-proxy=false"]
        options += [f"--{kind}map=0:{ROOT_UID}:65536" for kind in ("uid", "gid")]
        options += ["--cap-add=SYS_ADMIN", "--cgroupns=private", "--systemd=false"]
        options += ["--tmpfs=/run", "--tmpfs=/tmp", "--stop-signal=SIGRTMIN+3"]
        # Podman can leave its own /dev/shm mounted after a reboot, and then fails to remove it.
        options += ["--ipc=none", "--tmpfs=/dev/shm:mode=1777"]
        options += [f"--volume={REPOSITORY}/deploy:/opt/objstore/deploy:ro"]
        podman("create", *options, "--workdir=/opt/objstore", HOST, "sh", "-c", BOOT)

    def boot(self):
        podman("init", self.name)
        self._delegate_cgroup()
        podman("start", self.name)
        wait_for(lambda: self.run("systemctl is-active multi-user.target || :") == "active", "boot")

    def _delegate_cgroup(self):
        found = inspect(self.name)
        path = Path(f"/proc/{found['State']['Pid']}/cgroup").read_text().split("0::")[1].strip()
        assert found["Id"] in path, "the container has no cgroup of its own"
        mount = next(one for one in psutil.disk_partitions(all=True) if one.fstype == "cgroup2")
        for name in ("", "cgroup.procs", "cgroup.subtree_control", "cgroup.threads"):
            os.chown(f"{mount.mountpoint}{path}/{name}", ROOT_UID, ROOT_UID)

    def reboot(self):
        podman("stop", "--time=240", self.name)
        self.boot()

    def remove(self):
        podman("exec", self.name, "journalctl", "--no-pager", "--lines=300", check=False)
        podman("rm", "--force", "--ignore", "--time=0", self.name)

    def run(self, script):
        """Run a script as root, and return its output."""
        return output_of("exec", self.name, "bash", "-ec", script).strip()

    def show(self, unit, name):
        return self.run(f"systemctl show --value --property={name} {unit}")
