"""`python -m tests.image.build`: build the Dockerfile with Podman, without pulling an image.

Debian with its own Python is imported under the base image's name, and kept for later builds.
Podman gets a separate storage directory, so that no other build mistakes it for the real image.
"""

import os
import resource
import shutil
import subprocess
import tempfile
from pathlib import Path

from tests.support.repository import REPOSITORY

PLACE = Path(os.environ.get("IMAGE_DIR") or REPOSITORY / ".venv" / "image").resolve()
BASE, IMAGE = "docker.io/library/python:3.12-slim", "localhost/objstore:test"
PATH = "/usr/local/bin:/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin"
CA_BUNDLE = "/etc/ssl/certs/ca-certificates.crt"
MAX_ULIMIT = 16_384
# These options also work on a machine without systemd.
PODMAN = [
    *("podman", "--runtime=runc", "--cgroup-manager=cgroupfs", "--events-backend=file"),
    *(f"--root={PLACE}/storage", "--runroot=/run/objstore-image", "--storage-driver=overlay"),
]


def podman(*arguments, check=True, **options):
    return subprocess.run([*PODMAN, *map(str, arguments)], check=check, text=True, **options)


def common_options():
    """For `build` and `create`. Podman's default limits may be above this machine's."""
    limits = {"nofile": resource.RLIMIT_NOFILE, "nproc": resource.RLIMIT_NPROC}
    options = ["--pull=never", "--network=host"]
    for name, kind in limits.items():
        hard = resource.getrlimit(kind)[1]
        options.append(f"--ulimit={name}={hard if 0 < hard < MAX_ULIMIT else MAX_ULIMIT}")
    return options


def import_base():
    """The image trusts this machine's certificate authorities, which a package mirror may need."""
    with tempfile.TemporaryDirectory(dir=PLACE) as directory:
        root, archive = Path(directory, "root"), Path(directory, "base.tar")
        packages = "--include=python3,python3-venv,ca-certificates,netbase,tzdata"
        subprocess.run(["debootstrap", "--variant=minbase", packages, "bookworm", root], check=True)
        (root / "usr/local/bin/python").symlink_to("/usr/bin/python3")
        shutil.copy(CA_BUNDLE, f"{root}{CA_BUNDLE}")
        # The real base image has no bytecode either.
        excluded = ("--exclude=*.pyc", "--exclude=*.deb")
        subprocess.run(["tar", *excluded, "-cf", archive, "-C", root, "."], check=True)
        variables = {"PATH": PATH, "PIP_CERT": CA_BUNDLE, "SSL_CERT_FILE": CA_BUNDLE}
        changes = [f"--change=ENV {name}={value}" for name, value in variables.items()]
        podman("import", *changes, archive, BASE)


def build():
    PLACE.mkdir(parents=True, exist_ok=True)
    if podman("image", "exists", BASE, check=False).returncode != 0:
        import_base()
    podman("build", *common_options(), "--layers=false", f"--tag={IMAGE}", REPOSITORY)
    podman("image", "prune", "--force")


if __name__ == "__main__":
    build()
