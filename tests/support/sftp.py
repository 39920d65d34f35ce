"""An SFTP server on loopback, which serves one directory."""

import os
import socket
import threading
from contextlib import contextmanager, suppress
from types import SimpleNamespace

import paramiko

PASSWORD = "password"


class Login(paramiko.ServerInterface):
    def __init__(self, server):
        self.server = server

    def check_auth_password(self, username, password):
        self.server.logins += 1
        return paramiko.AUTH_SUCCESSFUL if password == PASSWORD else paramiko.AUTH_FAILED

    def check_channel_request(self, kind, chanid):
        return paramiko.OPEN_SUCCEEDED


def answering(operation):
    def answer(self, path, *arguments):
        self.server.answers.wait()
        try:
            result = operation(self, self.server.root / path.lstrip("/"), *arguments)
        except OSError as error:
            return paramiko.SFTPServer.convert_errno(error.errno)
        return paramiko.SFTP_OK if result is None else result

    return answer


class Files(paramiko.SFTPServerInterface):
    def __init__(self, login):
        self.server = login.server

    @answering
    def stat(self, path):
        return paramiko.SFTPAttributes.from_stat(path.stat())

    @answering
    def open(self, path, flags, attributes):
        handle = paramiko.SFTPHandle(flags)
        refused_at = self.server.refuses_overwrites_at if flags and path.exists() else ""
        if refused_at == "open":
            return paramiko.SFTP_FAILURE
        if refused_at == "write" or self.server.is_full:
            handle.write = lambda offset, data: paramiko.SFTP_FAILURE
        mode = "r+b" if flags & os.O_RDWR else "wb" if flags & os.O_WRONLY else "rb"
        handle.readfile = handle.writefile = os.fdopen(os.open(path, flags, 0o644), mode)
        return handle

    @answering
    def remove(self, path):
        return paramiko.SFTP_PERMISSION_DENIED if self.server.refuses_deletes else path.unlink()

    @answering
    def mkdir(self, path, attributes):
        path.mkdir()

    @answering
    def chattr(self, path, attributes):
        path.chmod(attributes.st_mode)


def new_host_key():
    return paramiko.ECDSAKey.generate()


@contextmanager
def sftp_server(root):
    """Its `key` can be replaced, and it hangs while `answers` is clear."""
    server = SimpleNamespace(root=root, key=new_host_key(), logins=0, refuses_deletes=False)
    server.refuses_overwrites_at, server.is_full = "", False
    server.answers, server.transports = threading.Event(), []
    server.answers.set()

    def accept():
        with suppress(OSError):
            while True:
                transport = paramiko.Transport(listener.accept()[0])
                transport.add_server_key(server.key)
                transport.set_subsystem_handler("sftp", paramiko.SFTPServer, Files)
                server.transports.append(transport)
                transport.start_server(threading.Event(), Login(server))

    with socket.create_server(("127.0.0.1", 0)) as listener:
        server.port = listener.getsockname()[1]
        server.options = {
            "host": "127.0.0.1",
            "root_path": "/tier",
            "known_host_file": str(root / "known_hosts"),
            "params": {
                "port": server.port,
                "username": "tier",
                "password": PASSWORD,
                "allow_agent": False,
                "look_for_keys": False,
            },
        }
        threading.Thread(target=accept, daemon=True).start()
        try:
            yield server
        finally:
            server.answers.set()
            listener.shutdown(socket.SHUT_RDWR)
            for transport in server.transports:
                transport.close()
