"""`python -m tests.image.build [TARGET ...]`: build images with Podman, without pulling any.

Debian with conda-forge's Python is imported under the base image's name, and kept for later builds.
Podman gets a separate storage directory, so that no other build mistakes it for the real image.
"""

import os
import resource
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.support.repository import REPOSITORY

PLACE = Path(os.environ.get("IMAGE_DIR") or REPOSITORY / ".venv" / "image").resolve()
PYTHON = (REPOSITORY / ".python-version").read_text().strip()
BASE, IMAGE = f"docker.io/library/python:{PYTHON}-slim", "localhost/objstore:test"
SLIM = "localhost/objstore:slim"
POSTGRES, REDIS = "docker.io/library/postgres:16", "docker.io/library/redis:7"
HAPROXY = "docker.io/library/haproxy:lts"
HOST = "localhost/objstore-host:test"
STAND_INS = REPOSITORY / "tests/image/stand_ins"
TARGETS = {
    "full": (IMAGE, REPOSITORY),
    "slim": (SLIM, REPOSITORY),
    "postgres": (POSTGRES, STAND_INS),
    "redis": (REDIS, STAND_INS),
    "haproxy": (HAPROXY, STAND_INS),
    "host": (HOST, STAND_INS),
}
PATH = "/usr/local/bin:/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin"
CA_BUNDLE = "/etc/ssl/certs/ca-certificates.crt"
MAX_ULIMIT = 16_384
# These options also work on a machine without systemd.
PODMAN = [
    *("podman", "--runtime=runc", "--cgroup-manager=cgroupfs", "--events-backend=file"),
    *(f"--root={PLACE}/storage", "--runroot=/run/objstore-image", "--storage-driver=overlay"),
    *("--network-backend=netavark", f"--network-config-dir={PLACE}/networks"),
]


def podman(*arguments, check=True, **options):
    return subprocess.run([*PODMAN, *map(str, arguments)], check=check, text=True, **options)


def ulimits():
    """Podman's default limits may be above this machine's."""
    for name, kind in {"nofile": resource.RLIMIT_NOFILE, "nproc": resource.RLIMIT_NPROC}.items():
        hard = resource.getrlimit(kind)[1]
        limit = hard if 0 < hard < MAX_ULIMIT else MAX_ULIMIT
        yield f"{name}={limit}:{limit}"


def common_options(network="host"):
    """For `build` and `create`."""
    return ["--pull=never", f"--network={network}", *(f"--ulimit={one}" for one in ulimits())]


def import_base():
    """The image trusts this machine's certificate authorities, which a package mirror may need."""
    with tempfile.TemporaryDirectory(dir=PLACE) as directory:
        root, archive = Path(directory, "root"), Path(directory, "base.tar")
        packages = "--include=ca-certificates,netbase,tzdata"
        subprocess.run(["debootstrap", "--variant=minbase", packages, "bookworm", root], check=True)
        # Not in /usr/local, where its libraries would replace Debian's.
        create = ["micromamba", "create", "--yes", "--quiet", "--always-copy"]
        create += ["--override-channels", "--channel=conda-forge", "--relocate-prefix=/opt/python"]
        subprocess.run([*create, "-p", root / "opt/python", f"python={PYTHON}"], check=True)
        for name in ("python", "python3"):
            (root / "usr/local/bin" / name).symlink_to(f"/opt/python/bin/python{PYTHON}")
        shutil.copy(CA_BUNDLE, f"{root}{CA_BUNDLE}")
        # The real base image has no bytecode either.
        excluded = ("--exclude=*.pyc", "--exclude=*.deb")
        subprocess.run(["tar", *excluded, "-cf", archive, "-C", root, "."], check=True)
        variables = {"PATH": PATH, "PIP_CERT": CA_BUNDLE, "SSL_CERT_FILE": CA_BUNDLE}
        changes = [f"--change=ENV {name}={value}" for name, value in variables.items()]
        podman("import", *changes, archive, BASE)


def build(names):
    PLACE.mkdir(parents=True, exist_ok=True)
    if podman("image", "exists", BASE, check=False).returncode != 0:
        import_base()
    # The layers of the last day stay, so that the make targets share one build.
    podman("image", "prune", "--force", "--filter=until=24h")
    for name in names:
        tag, context = TARGETS[name]
        target = [] if name == "full" else [f"--target={name}"]
        podman("build", *common_options(), "--layers", *target, f"--tag={tag}", context)


if __name__ == "__main__":
    build(sys.argv[1:] or ["full"])
