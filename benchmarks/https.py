"""`python -m benchmarks.https`: objstore beside MinIO, both with TLS on the S3 port."""

from __future__ import annotations

import argparse
import asyncio
import os
import secrets
import sys
import tempfile
from dataclasses import replace
from functools import partial
from pathlib import Path

from benchmarks import compare, s3
from benchmarks.own_store import own_store
from benchmarks.peers import PEERS, Server
from storage_nodes.node import tls


def _start_minio(pem: str, server: Server) -> None:
    certificates = server.directory / ".minio" / "certs"
    certificates.mkdir(parents=True)
    split = pem.index("-----BEGIN CERTIFICATE")
    (certificates / "private.key").write_text(pem[:split])
    (certificates / "public.crt").write_text(pem[split:])
    server.access = replace(server.access, endpoint=f"https://{server.address}")
    PEERS["minio"].start(server)


def main() -> int:
    """Run the benchmark and return the exit status."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--sizes", default="4k,1m,16m")
    parser.add_argument("--conc", type=int, default=32)
    parser.add_argument("--seconds", type=float, default=1.5)
    parser.add_argument("--runs", type=int, default=5)
    parser.set_defaults(payload="signed", no_single=True)
    options, secret = parser.parse_args(), secrets.token_bytes(32)
    pem = tls.server_pem(secret, "127.0.0.1")
    minio = replace(PEERS["minio"], start=partial(_start_minio, pem))
    with tempfile.TemporaryDirectory() as directory:
        own, authority = Path(directory, "server.pem"), Path(directory, "authority.pem")
        own.write_text(pem)
        authority.write_text(tls.authority_pem(secret))
        os.environ["AWS_CA_BUNDLE"] = str(authority)
        settings = {"OBJSTORE_TLS_CERT_FILE": str(own), "OBJSTORE_TLS_KEY_FILE": str(own)}
        with own_store(settings) as store, minio.running() as peer:
            stores, homes = (
                {compare.OURS: store.access, minio.name: peer},
                {compare.OURS: store.home},
            )
            results = asyncio.run(compare.measure(stores, options, homes))
    print(s3.report(results[compare.OURS]), compare.table(results, options.conc), sep="\n\n")
    return int(any(cell.errors for cells in results.values() for cell in cells))


if __name__ == "__main__":
    sys.exit(main())
