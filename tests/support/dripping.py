"""A peer on loopback that never finishes its answer, and never lets a socket time-out fire."""

import socket
import ssl
import threading
from contextlib import contextmanager, suppress
from types import SimpleNamespace

HTTP_HEAD = b"HTTP/1.1 200 OK\r\nX-Slow: "
HTTP_BODY = b"HTTP/1.1 200 OK\r\nContent-Length: 1000000\r\n\r\n"


@contextmanager
def dripping(start=HTTP_HEAD, certificate=None):
    """Send `start` to each client and then single bytes. It counts `accepted` and `connected`."""
    stop, clients = threading.Event(), set()

    def drip(client):
        with suppress(OSError):
            if certificate:
                context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
                context.load_cert_chain(certificate)
                client = context.wrap_socket(client, server_side=True)
            client.sendall(start)
            while not stop.wait(0.02):
                client.sendall(b"a")
        client.close()
        clients.discard(threading.current_thread())

    def accept():
        with suppress(OSError):
            while True:
                thread = threading.Thread(target=drip, args=(listener.accept()[0],), daemon=True)
                clients.add(thread)
                peer.accepted += 1
                thread.start()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
        url = f"https://localhost:{port}" if certificate else f"http://127.0.0.1:{port}"
        peer = SimpleNamespace(port=port, url=url, accepted=0, connected=lambda: len(clients))
        threading.Thread(target=accept, daemon=True).start()
        try:
            yield peer
        finally:
            stop.set()
            listener.shutdown(socket.SHUT_RDWR)
