"""How many idle connections a store holds, and what each costs it, with or without TLS."""

from __future__ import annotations

import argparse
import multiprocessing
import os
import secrets
import socket
import ssl
import tempfile
import time
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from benchmarks.client import Access, Signer
from benchmarks.crowd import pss_bytes
from benchmarks.own_store import own_store, wait_until_idle
from objstore_core.base.io import descriptors
from storage_nodes.node import tls

_sockets: list[socket.socket] = []  # of one client process


def _open(access: Access, count: int, source: str, authority: str) -> None:
    """Each process has its own source address, since one address has only 28,000 ports."""
    signer, context = Signer(access), ssl.create_default_context(cadata=authority)
    for _ in range(count):
        sock = socket.create_connection((signer.host, signer.port), 30, (source, 0))
        if signer.uses_tls:
            sock = context.wrap_socket(sock, server_hostname=signer.host)
        sock.sendall(b"GET /health HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n")
        if b" 200 " not in sock.recv(4096):
            raise SystemExit("A new connection was not served.")
        _sockets.append(sock)


def _count_open() -> int:
    established = b"\x01"
    return sum(
        sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1) == established for sock in _sockets
    )


def main() -> None:
    """Print one line."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.connections", description=__doc__)
    parser.add_argument("--count", type=int, default=10_000)
    parser.add_argument("--workers", type=int, default=1)
    parser.add_argument("--tls", action="store_true")
    options, secret = parser.parse_args(), secrets.token_bytes(32)
    descriptors.allow_many()
    each = min(10_000, descriptors.allowed() - 100)
    counts = [min(each, left) for left in range(options.count, 0, -each)]
    settings = {"OBJSTORE_S3_WORKERS": str(options.workers), "OBJSTORE_S3_KEEP_ALIVE_S": "3600"}
    with ExitStack() as cleanup:
        if options.tls:
            pem = Path(cleanup.enter_context(tempfile.TemporaryDirectory()), "server.pem")
            pem.write_text(tls.server_pem(secret, "127.0.0.1"))
            settings["OBJSTORE_TLS_CERT_FILE"] = str(pem)
            pem.with_name("authority.pem").write_text(tls.authority_pem(secret))
            os.environ["AWS_CA_BUNDLE"] = str(pem.with_name("authority.pem"))
        store = cleanup.enter_context(own_store(settings, has_one_drive=True))
        wait_until_idle(store.home)
        before, fork = pss_bytes(store.home), multiprocessing.get_context("fork")
        clients = [cleanup.enter_context(ProcessPoolExecutor(1, fork)) for _ in counts]
        for opening in [
            client.submit(_open, store.access, count, f"127.0.1.{n}", tls.authority_pem(secret))
            for n, (client, count) in enumerate(zip(clients, counts, strict=True), 1)
        ]:
            opening.result()
        time.sleep(1)
        grown = pss_bytes(store.home) - before
        held = sum(client.submit(_count_open).result() for client in clients)
    print(
        f"{held:,} of {options.count:,} connections stay open, at {grown / held:,.0f} bytes each."
    )


if __name__ == "__main__":
    main()
