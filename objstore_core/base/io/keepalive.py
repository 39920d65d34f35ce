"""TCP keepalive for connections that stay open while nobody uses them."""

import socket

from objstore_core.base.io import linux

_IDLE_S, _INTERVAL_S, _PROBES = 15, 5, 6


def probe_when_idle(connection: socket.socket) -> None:
    """The kernel then notices a peer that vanished, and no firewall forgets the connection."""
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    linux.tune_tcp(connection, socket.TCP_KEEPIDLE, _IDLE_S)
    linux.tune_tcp(connection, socket.TCP_KEEPINTVL, _INTERVAL_S)
    linux.tune_tcp(connection, socket.TCP_KEEPCNT, _PROBES)
