"""A tier on an SFTP server, with checked host keys and with deletes that report errors."""

from __future__ import annotations

import os
import posixpath
import socket
import threading
from contextlib import AbstractContextManager, suppress
from pathlib import Path
from typing import Any

import paramiko
from django.core.exceptions import ImproperlyConfigured
from django.core.files.base import File
from paramiko.hostkeys import HostKeyEntry, InvalidHostKey
from storages.backends.sftpstorage import SFTPStorage

from objstore_core.base.io import deadline, strict_paths

_CONNECT_TIMEOUT_S = 10
# For each server. By default, OpenSSH drops connections while ten others have not logged in yet.
MAX_HANDSHAKES = 4
_handshakes: dict[tuple[str, int], threading.Semaphore] = {}


class TierSFTPStorage(SFTPStorage):  # type: ignore[misc]  # django-storages has no types
    """The option `host_key` names the server's key; without it, the known hosts file must."""

    rewrites_in_place = True
    # Set for a tier that was registered before host keys were checked, until its key is pinned.
    trusts_first_key = False

    def __init__(self, **options: Any) -> None:
        self.host_key = options.pop("host_key", "")
        private = {} if "file_mode" in options else {"file_mode": 0o600, "dir_mode": 0o700}
        super().__init__(**private | options)
        self._socket: socket.socket | None = None

    @property
    def offered_key(self) -> str:
        """The key of the server that this instance is connected to, as in a `.pub` file."""
        return _text(self.sftp.get_channel().get_transport().get_remote_server_key())

    def interruptible(self) -> AbstractContextManager[None]:
        """Connect, and let the current deadline cut the connection."""
        if self._sftp is None or not self._is_connected():
            self._connect()
        assert self._socket is not None
        return deadline.interrupting(self._socket)

    def get_available_name(self, name: str, max_length: int | None = None) -> str:
        return name

    def delete(self, name: str) -> None:
        with suppress(FileNotFoundError):
            self.sftp.remove(self._remote_path(name))

    def close(self) -> None:
        super().close()
        if self._socket is not None:
            self._socket.close()

    def _is_connected(self) -> bool:
        transport = self._ssh.get_transport()
        return bool(transport and transport.is_active())

    def _connect(self) -> None:
        self.close()
        port = int(self.params.get("port", 22))
        self._ssh = paramiko.SSHClient()
        self._ssh.set_missing_host_key_policy(_UnknownKeyPolicy(self.trusts_first_key))
        known_hosts = self.known_host_file or os.path.expanduser("~/.ssh/known_hosts")
        if self.host_key:
            key = _parsed(self.host_key)
            entry = self.host if port == 22 else f"[{self.host}]:{port}"
            self._ssh.get_host_keys().add(entry, key.get_name(), key)
        elif _may_list_hosts(known_hosts):
            self._ssh.load_system_host_keys(known_hosts)
        with _handshakes.setdefault((self.host, port), threading.Semaphore(MAX_HANDSHAKES)):
            self._socket = socket.create_connection((self.host, port), _CONNECT_TIMEOUT_S)
            with deadline.interrupting(self._socket):
                self._ssh.connect(self.host, **{**self.params, "port": port, "sock": self._socket})
                self._sftp = self._ssh.open_sftp()

    def _save(self, name: str, content: File[bytes]) -> str:
        path = self._remote_path(name)
        self._make_directory(posixpath.dirname(path))
        # Never truncated first, for the reason given in the filesystem backend.
        with self.sftp.open(path, "r+b" if self._path_exists(path) else "wxb") as file:
            self._set_access(path, self.file_mode)
            file.set_pipelined(True)
            for piece in content.chunks():
                file.write(piece)
        return name

    def _make_directory(self, path: str) -> None:
        if not path or self._path_exists(path):
            return
        self._make_directory(posixpath.dirname(path))
        try:
            self.sftp.mkdir(path)
        except OSError:
            if not self._path_exists(path):  # another transfer may have been quicker
                raise
        self._set_access(path, self.dir_mode)

    def set_permissions(self, name: str) -> None:
        """Give a blob the configured mode, where the server allows that."""
        self._set_access(self._remote_path(name), self.file_mode)

    def _set_access(self, path: str, mode: int | None) -> None:
        if mode is not None:
            with suppress(OSError):  # servers in front of object stores have no modes
                self.sftp.chmod(path, mode)
        if self.uid or self.gid:
            self._chown(path, uid=self.uid, gid=self.gid)


class _UnknownKeyPolicy(paramiko.MissingHostKeyPolicy):  # type: ignore[misc]
    def __init__(self, accepts: bool) -> None:
        self._accepts = accepts

    def missing_host_key(self, client: Any, hostname: str, key: Any) -> None:
        if not self._accepts:
            raise paramiko.SSHException(
                f"The host key of {hostname} is not known. If {key.fingerprint} is the server's"
                f' fingerprint, add the option host_key="{_text(key)}".'
            )


def _text(key: Any) -> str:
    return f"{key.get_name()} {key.get_base64()}"


def _may_list_hosts(path: str) -> bool:
    """An I/O error is raised, because it must not make a known server a new one."""
    try:
        return strict_paths.exists(Path(path))
    except PermissionError:  # a service may have inherited another user's HOME
        return False


def _parsed(text: str) -> Any:
    with suppress(InvalidHostKey, paramiko.SSHException, ValueError):
        if entry := HostKeyEntry.from_line(f"host {text.strip()}"):
            return entry.key
    raise ImproperlyConfigured("The option `host_key` must look like `ssh-ed25519 AAAA...`.")
