"""Small TCP servers that stand in front of a broker, or in its place."""

import selectors
import socket
import threading
from contextlib import contextmanager, suppress


def relay(near, port):
    """Connect a client to a loopback port, until either side closes."""
    with socket.create_connection(("127.0.0.1", port)) as far, selectors.PollSelector() as ends:
        ends.register(near, selectors.EVENT_READ, far)
        ends.register(far, selectors.EVENT_READ, near)
        while data := (ready := ends.select()[0][0]).fileobj.recv(1 << 16):
            ready.data.sendall(data)


@contextmanager
def serving(handle, port=0):
    """Call `handle` with each connection to a loopback port, which this yields."""

    def serve(client):
        with suppress(OSError), client:
            handle(client)

    def accept():
        with suppress(OSError):
            while True:
                threading.Thread(target=serve, args=listener.accept()[:1], daemon=True).start()

    with socket.create_server(("127.0.0.1", port)) as listener:
        threading.Thread(target=accept, daemon=True).start()
        try:
            yield listener.getsockname()[1]
        finally:
            listener.shutdown(socket.SHUT_RDWR)
