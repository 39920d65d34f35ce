"""Clients for the store's SFTP server on loopback."""

import io
from contextlib import contextmanager

import paramiko
from paramiko.sftp import CMD_CLOSE, CMD_OPEN

from tests.support.local_store import wait_for

# Nothing of the developer's own SSH set-up applies.
OPENSSH_OPTIONS = (
    "-F/dev/null", "-oIdentityAgent=none", "-oIdentitiesOnly=yes", "-oStrictHostKeyChecking=no",
    "-oUserKnownHostsFile=/dev/null", "-oLogLevel=ERROR",
)  # fmt: skip


@contextmanager
def connected(port, name, secret):
    """`secret` is a password or a key pair."""
    with paramiko.Transport(("127.0.0.1", port)) as transport:
        transport.start_client()
        if isinstance(secret, str):
            transport.auth_password(name, secret)
        else:
            transport.auth_publickey(
                name, paramiko.Ed25519Key(file_obj=io.StringIO(secret.private))
            )
        yield transport.open_sftp_client()


def close(file):
    """Paramiko's own `close` hides the server's error."""
    file.flush()
    try:
        file.sftp._request(CMD_CLOSE, file.handle)
    finally:
        file.close()


def put(sftp, path, content, mode="w"):
    file = sftp.open(path, mode)
    file.write(content)
    close(file)


def get(sftp, path):
    with sftp.open(path) as file:
        return file.read()


def open_with(sftp, path, flags):
    """For flags that no mode string has, such as those of sshfs."""
    _, reply = sftp._request(
        CMD_OPEN, sftp._adjust_cwd(path), int(flags), paramiko.SFTPAttributes()
    )
    return paramiko.SFTPFile(sftp, reply.get_binary(), "wb", 0)


def interrupt(server, sftp, path, content):
    """Write, and break the connection without closing the file."""
    file = sftp.open(path, "w")
    file.write(content)
    running = {task for task in list(server.sessions) if task.get_coro().__name__ == "_run"}
    sftp.get_channel().get_transport().sock.shutdown(2)
    wait_for(lambda: any(task.done() for task in running), "the session's end")
