"""Relays between cells that can refuse the connections of some cells and pass those of others."""

import os
import select
import socket
import socketserver
import struct
import threading
import time
from contextlib import contextmanager, suppress
from functools import lru_cache
from pathlib import Path

# The processes that made the last connections, which are likely to make the next.
_recent = []
_searching = threading.Lock()
_SOCK_DIAG, _BY_FAMILY = 4, 20


class _Forward(socketserver.BaseRequestHandler):
    # The homes that are known not to be the client's.
    passed = frozenset()

    def is_cut(self):
        if self.server.is_cut:
            return True
        if homes := self.server.refused - self.passed:
            if _is_from(homes, self.client_address, self.server.server_address):
                return True
            self.passed |= homes
        return False

    def handle(self):
        if self.is_cut():
            # etcd would try again ten times a second, and each attempt costs a search.
            time.sleep(0 if self.server.is_cut else 1)
            return
        with suppress(OSError), socket.create_connection(self.server.target) as far:
            other = {self.request: far, far: self.request}
            for one in other:
                one.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while not self.is_cut():
                for ready in select.select(other, (), (), 0.5)[0]:
                    if self.is_cut() or not (data := ready.recv(1 << 20)):
                        return
                    other[ready].sendall(data)


class _Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = 128


@contextmanager
def relay(target_port, port=0):
    """`is_cut` refuses everybody, and `refused` the stores with these homes."""
    with _Server(("127.0.0.1", port), _Forward) as server:
        server.target, server.is_cut, server.refused = ("127.0.0.1", target_port), False, set()
        server.url = f"http://127.0.0.1:{server.server_address[1]}"
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server
        finally:
            server.is_cut = True
            server.shutdown()


def _is_from(homes, client, server):
    """Whether the connection's client is a process of a store with one of these homes.

    Cut-off cells connect dozens of times a second, so a slow answer would cut off the others too.
    """
    if not (inode := _inode_of(client, server)):
        return True  # the client has given up
    with _searching:
        for pid in _processes_of(homes):
            with suppress(OSError):
                directory = f"/proc/{pid}/fd"
                if f"socket:[{inode}]" in (_link(directory, fd) for fd in os.listdir(directory)):
                    _recent[:] = [pid, *(one for one in _recent[:20] if one != pid)]
                    return True
    return False


def _inode_of(client, server):
    """Of the client's socket, as sock_diag(7) gives it; 0 if it is closed."""
    ends = struct.pack(
        "!HH16s16s", client[1], server[1], socket.inet_aton(client[0]), socket.inet_aton(server[0])
    )
    query = struct.pack("BBxxi", socket.AF_INET, socket.IPPROTO_TCP, -1) + ends
    query += struct.pack("Iii", 0, -1, -1)
    with socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM, _SOCK_DIAG) as kernel:
        kernel.send(struct.pack("IHHII", 16 + len(query), _BY_FAMILY, 1, 0, 0) + query)
        answer = kernel.recv(4096)
    is_found = struct.unpack_from("H", answer, 4)[0] == _BY_FAMILY
    return struct.unpack_from("I", answer, 84)[0] if is_found else 0


def _processes_of(homes):
    entries = [(one.name, one.inode()) for one in os.scandir("/proc") if one.name.isdigit()]
    found = [pid for pid, inode in entries if _home_of(pid, inode) in homes]
    return sorted(found, key=lambda pid: _recent.index(pid) if pid in _recent else len(_recent))


@lru_cache(10_000)
def _home_of(pid, _inode):
    """The inode of its directory tells it from an earlier process with that id."""
    with suppress(OSError):
        if "postgres" not in Path(f"/proc/{pid}/exe").readlink().name:
            variables = Path(f"/proc/{pid}/environ").read_text(errors="replace").split("\0")
            return dict(one.partition("=")[::2] for one in variables).get("OBJSTORE_HOME")
    return None


def _link(directory, name):
    with suppress(OSError):
        return os.readlink(f"{directory}/{name}")
