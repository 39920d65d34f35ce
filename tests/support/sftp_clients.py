"""Clients for the store's SFTP server on loopback."""

import io
from contextlib import contextmanager

import paramiko
from paramiko.sftp import CMD_CLOSE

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
