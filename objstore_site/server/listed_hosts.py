"""MinIO's distributed command line, such as `http://host{1...4}/data{1...2}`."""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import unquote, urlsplit

from objstore_core.base.config import Config, apply_flags, config, environment
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.settings.sources import RawValue
from objstore_site.discovery import enrolment
from objstore_site.home import contents, location
from objstore_site.server import directories
from objstore_site.server.container_user import IMAGE_HOME
from objstore_site.supervision.terminal import Terminal
from objstore_site.system import network
from objstore_site.system.complaint import Complaint
from storage_nodes.volumes import mounts, probe

MAX_HOSTS, MAX_URLS = 256, 8192
MIN_SECRET_LENGTH, _MAX_SECRET_BYTES = 12, 4096
# MinIO's default, and the placeholders in its manual and in ours.
_PUBLIC_SECRETS = ("minioadmin", "minio-secret-key-change-me", "change-me-now")


@dataclass(frozen=True)
class Endpoints:
    """The directories of each host, and the S3 port if its URLs have one."""

    directories: dict[str, list[Path]]
    ports: dict[str, int | None]
    use_tls: bool


def parse(arguments: Sequence[str]) -> Endpoints:
    """Each argument is a pool or a single URL. Pools mean nothing more than their hosts."""
    urls = [_split(text) for text in directories.expand_ranges(arguments, MAX_URLS)]
    if len({scheme for scheme, *_ in urls}) > 1:
        raise Complaint("Use either http:// or https:// for all hosts.")
    found = Endpoints({}, {}, use_tls=urls[0][0] == "https")
    for _, host, port, path in urls:
        if found.ports.setdefault(host, port) != port:
            raise Complaint(f"{host} is listed with several ports. Give each host its own address.")
        paths = found.directories.setdefault(host, [])
        if path in paths:
            raise Complaint(f"{path} on {host} is listed twice.")
        paths.append(path)
        if len(found.ports) > MAX_HOSTS or len(paths) > directories.MAX_DIRECTORIES:
            raise Complaint(
                f"List at most {MAX_HOSTS} hosts, with {directories.MAX_DIRECTORIES} drives each."
            )
    return found


def _split(text: str) -> tuple[str, str, int | None, Path]:
    try:
        url = urlsplit(text.strip())
        host, port, path = network.normalize(url.hostname or ""), url.port, unquote(url.path)
        is_plain = not (url.query or url.fragment or "@" in url.netloc) and path.isprintable()
        directory = Path(os.path.normpath(f"/{path.lstrip('/')}"))
        if url.scheme in ("http", "https") and is_plain and directory.name and port != 0:
            return url.scheme, host, port, directory
    except ValueError, ConfigurationError:
        pass
    raise Complaint(
        f"{text.rpartition('@')[2][:200]!r} is not a URL such as http://host1:9000/data. A host's"
        " name has only letters, digits, dots and hyphens, and URLs cannot be mixed with paths."
    )


class ListedHost:
    """This host's part of the command line. `address` is the value of --address, if any."""

    def __init__(self, arguments: Sequence[str], address: str, terminal: Terminal) -> None:
        self._endpoints, self._terminal = parse(arguments), terminal
        listening_on = address.rpartition(":")[0].strip(" []").lower()
        self._own = enrolment.own_address(list(self._endpoints.ports), listening_on, terminal)
        self.directories = self._endpoints.directories[self._own]
        self.port = self._endpoints.ports[self._own]

    def default_home(self, configured: Path) -> Path | None:
        """None if `directories.layout` finds or chooses it."""
        usable = probe.responsive(self.directories)
        if any(map(contents.holds_store, usable)):
            return None
        is_given = environment().get("OBJSTORE_HOME") and configured != IMAGE_HOME
        if is_given and not any(contents.holds_store(one / contents.HOME) for one in usable):
            return configured
        return self.directories[0] / contents.HOME if len(self.directories) == 1 else None

    def configure(self, drives: Sequence[Path]) -> None:
        """Check the settings, and add those of the cluster. Nothing is written."""
        current = config()
        if current.database.url:
            raise Complaint(
                "Listed hosts run PostgreSQL themselves. With your own, use"
                " `objstore cluster init --address ADDRESS` and then `objstore cluster join`."
            )
        if self._endpoints.use_tls and not current.tls.cert_file:
            raise Complaint("The URLs begin with https://, but this host has no certificate.")
        if self.port not in (None, current.s3.port):
            raise Complaint(f"The URLs have the port {self.port}, but S3 has {current.s3.port}.")
        _require_mounted(current, drives)
        values = {
            "OBJSTORE_CLUSTER_SECRET": secret_of(current),
            "OBJSTORE_CLUSTER_LISTED_HOSTS": ",".join(self._endpoints.ports),
            "OBJSTORE_CLUSTER_LISTED_AS": self._own,
        }
        apply_flags({name: RawValue(text, name) for name, text in values.items()})

    def enrol(self, drives: Sequence[Path], replaces: str) -> None:
        """Found or join the cluster, however long that takes."""
        use_tls = self._endpoints.use_tls
        enrolment.enrol(config(), drives, self._terminal, use_tls=use_tls, replaces=replaces)


def secret_of(current: Config) -> str:
    """What the hosts prove to each other."""
    secret, file = current.cluster.secret, current.cluster.secret_file
    if file is not None:
        with file.open("rb") as opened:
            content = opened.read(_MAX_SECRET_BYTES + 1)
        secret = content.decode("utf-8-sig", errors="replace").strip()
        if len(content) > _MAX_SECRET_BYTES or not secret.isprintable() or "\ufffd" in secret:
            raise Complaint(f"{file} must hold one line of text, of at most 4 KiB.")
    is_separate = bool(secret or file)
    secret = secret if is_separate else current.cluster.secret_key
    if len(secret) < MIN_SECRET_LENGTH or secret.lower() in _PUBLIC_SECRETS:
        source = "OBJSTORE_CLUSTER_SECRET" if is_separate else "MINIO_ROOT_PASSWORD"
        raise Complaint(
            f"Whoever knows {source} can join the cluster, so it needs at least"
            f" {MIN_SECRET_LENGTH} characters, and cannot be a default."
            + ("" if is_separate else " Change it, or set OBJSTORE_CLUSTER_SECRET on all hosts.")
        )
    return secret


def _require_mounted(current: Config, drives: Sequence[Path]) -> None:
    """A bare mount point must not pass for an empty host."""
    if os.path.exists(current.nodes.key_file):
        return
    recorded = location.newest(probe.responsive(drives))
    points = [mounts.missing_from_fstab(current.home)]
    if recorded is None:
        points += map(mounts.missing_from_fstab, drives)
    elif recorded.home.path == os.path.realpath(current.home) and recorded.home.is_unmounted():
        points.append(recorded.home.mount)
    if point := next(filter(None, points), ""):
        raise Complaint(
            f"No disk is mounted at {point}, so nothing was changed. Mount it, or an empty one."
        )
