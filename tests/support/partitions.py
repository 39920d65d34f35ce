"""Relays between cells that can refuse the connections of some cells and pass those of others."""

import os
import select
import socket
import socketserver
import threading
import time
from contextlib import contextmanager, suppress
from pathlib import Path

# The processes that made the last connections, which are likely to make the next.
_recent = []
_searching = threading.Lock()


class _Forward(socketserver.BaseRequestHandler):
    source = None

    def is_cut(self):
        if self.server.refused and self.source is None:
            self.source = _home_of(self.client_address[1], self.server.server_address[1])
        return self.server.is_cut or self.source in self.server.refused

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


def _home_of(client_port, server_port):
    """The `OBJSTORE_HOME` of the process at the client's end of a connection; empty if unknown."""
    ends = f"0100007F:{client_port:04X} 0100007F:{server_port:04X}"
    with _searching:
        lines = [line for line in Path("/proc/net/tcp").read_text().splitlines() if ends in line]
        # A socket that its process has closed has the inode 0.
        if not (wanted := {f"socket:[{line.split()[9]}]" for line in lines} - {"socket:[0]"}):
            return ""
        for pid in _candidates():
            with suppress(OSError):
                directory = f"/proc/{pid}/fd"
                if any(_link(f"{directory}/{fd}") in wanted for fd in os.listdir(directory)):
                    _recent[:] = [pid, *(one for one in _recent[:20] if one != pid)]
                    return _variables(pid).get("OBJSTORE_HOME", "")
    return ""


def _candidates():
    yield from list(_recent)
    for pid in filter(str.isdigit, os.listdir("/proc")):
        if pid not in _recent and "postgres" not in (_link(f"/proc/{pid}/exe") or "postgres"):
            yield pid


def _variables(pid):
    variables = Path(f"/proc/{pid}/environ").read_text(errors="replace").split("\0")
    return dict(one.partition("=")[::2] for one in variables)


def _link(path):
    with suppress(OSError):
        return os.readlink(path)
