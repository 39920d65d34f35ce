"""`python -m tests.image.build`: carry out the Dockerfile in a directory, under bubblewrap.

Debian with its own Python stands in for the base image.
"""

import json
import os
import shlex
import shutil
import subprocess
from dataclasses import asdict, dataclass, field
from fnmatch import fnmatch
from pathlib import Path
from string import Template

REPOSITORY = Path(__file__).resolve().parents[2]
PLACE = Path(os.environ.get("IMAGE_DIR") or REPOSITORY / ".venv" / "image")
PATH = "/usr/local/bin:/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin"
CA_BUNDLE = "/etc/ssl/certs/ca-certificates.crt"


@dataclass
class Image:
    """One stage. Each instruction that the Dockerfile may use is a method."""

    root: str
    variables: dict = field(default_factory=lambda: {"PATH": PATH})
    arguments: dict = field(default_factory=dict)
    directory: str = "/"
    entry: list = field(default_factory=list)
    command: list = field(default_factory=list)

    @classmethod
    def load(cls):
        return cls(**json.loads((PLACE / "image.json").read_text()))

    def path(self, inside):
        return Path(self.root + os.path.join(self.directory, inside))

    def do_workdir(self, text):
        self.directory = text
        self.path(".").mkdir(parents=True, exist_ok=True)

    def do_arg(self, text):
        self.arguments.update([text.split("=", 1)])

    def do_env(self, text):
        words = shlex.split(Template(text).substitute(self.variables))
        self.variables.update(word.split("=", 1) for word in words)

    def do_entrypoint(self, text):
        self.entry = json.loads(text)

    def do_cmd(self, text):
        self.command = json.loads(text)

    def do_copy(self, text):
        *options, source, target = text.split()
        if options:
            stage = PLACE / options[0].removeprefix("--from=")
            subprocess.run(["cp", "-alT", f"{stage}{source}", self.path(target)], check=True)
        elif (REPOSITORY / source).is_dir():
            shutil.copytree(REPOSITORY / source, self.path(target), symlinks=True, ignore=_ignored)
        else:
            shutil.copy(REPOSITORY / source, self.path(target))

    def do_run(self, text):
        """With this machine's name servers, proxies and certificate authorities."""
        network = {
            k: v for k, v in os.environ.items() if k.upper().endswith(("_PROXY", "INDEX_URL"))
        }
        network |= dict.fromkeys(("PIP_CERT", "SSL_CERT_FILE"), "/run/ca.pem")
        command = ["bwrap", "--bind", self.root, "/", "--dev", "/dev", "--proc", "/proc"]
        command += ["--tmpfs", "/run", "--ro-bind", CA_BUNDLE, "/run/ca.pem"]
        command += ["--ro-bind", "/etc/resolv.conf", "/etc/resolv.conf", "--chdir", self.directory]
        command += ["--unshare-pid", "--die-with-parent", "/bin/sh", "-c", text]
        variables = {"HOME": "/root", **network, **self.arguments, **self.variables}
        subprocess.run(command, env=variables, check=True)


def _ignored(directory, names):
    patterns = (REPOSITORY / ".dockerignore").read_text().split()
    if Path(directory) != REPOSITORY:
        patterns = [one for one in patterns if one.startswith("**/")]
    return [name for name in names if any(fnmatch(name, p.removeprefix("**/")) for p in patterns)]


def _new_stage(name):
    base, root = PLACE / "base", PLACE / name
    shutil.rmtree(root, ignore_errors=True)
    if not base.exists():
        packages = "--include=python3,python3-venv,ca-certificates,netbase,tzdata"
        subprocess.run(["debootstrap", "--variant=minbase", packages, "bookworm", root], check=True)
        root.rename(base)
    subprocess.run(["cp", "-a", base, root], check=True)
    (root / "usr/local/bin/python").symlink_to("/usr/bin/python3")
    (root / "etc/hosts").write_text("127.0.0.1 localhost minio\n::1 localhost\n")
    for file in (root / "usr/lib").rglob("*.pyc"):  # the real base image has no bytecode either
        file.unlink()
    return Image(str(root))


def build():
    PLACE.mkdir(parents=True, exist_ok=True)
    (PLACE / "image.json").unlink(missing_ok=True)
    for line in (REPOSITORY / "Dockerfile").read_text().replace("\\\n", "").splitlines():
        instruction, _, text = line.partition(" ")
        if instruction == "FROM":
            image = _new_stage(text.partition(" AS ")[2] or "final")
        elif instruction not in ("", "#", "EXPOSE"):
            getattr(image, f"do_{instruction.lower()}")(text)
    (PLACE / "image.json").write_text(json.dumps(asdict(image)))


if __name__ == "__main__":
    build()
