"""`python -m benchmarks.passes`: each pass over a large body alone, against the whole store.

All figures are CPU-seconds per GiB of payload, and medians of the rounds. Each pass uses the
store's own primitive and piece size. The store's figure is for signed 16 MiB bodies, coded 6+3.
"""

from __future__ import annotations

import argparse
import asyncio
import hashlib
import os
import socket
import statistics
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from uuid import uuid4

from crc32c import crc32c
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from benchmarks.encryption import DEFAULT
from benchmarks.own_store import own_store, wait_until_idle
from benchmarks.s3 import KIB, MIB, Bench, table_row
from objstore_core.base.hashing import checksums, md5
from objstore_core.base.io.malloc import keep_freed_buffers, page_aligned
from storage_nodes.erasure.coding import coder
from storage_nodes.erasure.striping import BLOCK
from storage_nodes.formats.shard_file import BlockSums
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.node.disk import Disk
from tests.support.accounts import patient_client

DATA, PARITY, CELL = 6, 3, 128 * KIB
STRIPE = DATA * CELL
# A shard file gets five writes of four cells, about as in a 16 MiB body.
WRITE, WRITES, BODIES = 4 * CELL, 5, 16
TOTAL = BODIES * DATA * WRITES * WRITE
PUT = ("Receive", "MD5 and SHA-256", "CRC-64", "Coding", "Shard checksums", "Write and fsync")
GET = ("Read", "Block checksums", "Send")
COLUMNS = {
    "PUT": PUT,
    "Encrypted PUT": (*PUT, "Encryption"),
    "GET": GET,
    "Encrypted GET": (*GET, "Decryption"),
}
# Measured for comparison, and not part of a sum.
ALTERNATIVES = ("MD5 by hashlib", "SHA-256 by hashlib")

Costs = Iterator[tuple[str, float]]


def cost(step: Callable[[], object], payload_bytes: int) -> float:
    """This thread's CPU-seconds per GiB, when `step` is repeated for `TOTAL` bytes."""
    count, began = TOTAL // payload_bytes, time.thread_time()
    for _ in range(count):
        step()
    return (time.thread_time() - began) * (1 << 30) / (count * payload_bytes)


def digest_costs(kernel: md5.Kernel | None) -> Costs:
    """The digests of the body, batched where the store batches them."""
    pieces = [os.urandom(MIB) for _ in range(md5.LANES)]
    alone = [cost(partial(hashlib.new, name, pieces[0]), MIB) for name in ("md5", "sha256")]
    yield from zip(ALTERNATIVES, alone, strict=True)
    both = sum(alone)
    if kernel is not None:
        loads = [(md5.Md5(with_sha256=kernel.has_sha256), [one], False) for one in pieces]
        both = cost(partial(kernel.advance, loads), md5.LANES * MIB)
        both += 0 if kernel.has_sha256 else alone[1]
    yield "MD5 and SHA-256", both
    yield "CRC-64", cost(partial(checksums.crc64nvme, pieces[0]), MIB)


def computing_costs() -> Costs:
    """Coding, checksums and encryption, of bytes that are in the processor's cache."""
    cells = [bytearray(os.urandom(CELL)) for _ in range(DATA + PARITY)]
    yield "Coding", cost(partial(coder(DATA, PARITY).encode, cells[:DATA], cells[DATA:]), STRIPE)
    sums = BlockSums(ShardName(uuid4(), 1, 0))
    yield "Shard checksums", cost(partial(sums.update, cells[0]), STRIPE // len(cells))
    cipher, nonce = AESGCM(os.urandom(32)), bytes(12)
    block, sealed = cells[0][:BLOCK], bytearray(BLOCK + 16)
    yield "Block checksums", cost(partial(crc32c, block), BLOCK)
    yield "Encryption", cost(partial(cipher.encrypt_into, nonce, block, None, sealed), BLOCK)
    yield "Decryption", cost(partial(cipher.decrypt_into, nonce, sealed, None, block), BLOCK)


def socket_costs() -> Costs:
    """Each end of a TCP connection on loopback."""
    with (
        ThreadPoolExecutor(1) as thread,
        socket.create_server(("127.0.0.1", 0)) as listener,
        socket.create_connection(listener.getsockname()) as sender,
        listener.accept()[0] as receiver,
    ):
        sending = thread.submit(cost, partial(sender.sendall, os.urandom(STRIPE)), STRIPE)
        place = bytearray(256 * KIB)
        yield "Receive", cost(partial(receiver.recv_into, place, 0, socket.MSG_WAITALL), len(place))
        yield "Send", sending.result()


def file_costs() -> Costs:
    """Shard files: parity bypasses the page cache, and data is read back from it."""
    disk, content = Disk(), page_aligned(WRITE)
    content[:] = os.urandom(WRITE)
    cells: list[tuple[int, int]] = []
    with ExitStack() as files:

        def write_body() -> None:
            for index in range(DATA + PARITY):
                fd = files.enter_context(tempfile.NamedTemporaryFile()).fileno()
                disk.allocate(fd, WRITES * WRITE)
                if index < DATA:
                    cells.extend((fd, at) for at in range(0, WRITES * WRITE, CELL))
                else:
                    disk.bypass_cache(fd)
                for number in range(WRITES):
                    disk.write(fd, number * WRITE, [content])
                disk.fdatasync(fd)

        def read_cell() -> None:
            fd, offset = cells.pop()
            os.preadv(fd, [content[:CELL]], offset)

        yield "Write and fsync", cost(write_body, TOTAL // BODIES)
        yield "Read", cost(read_cell, CELL)


def store_costs(bench: Bench, run: int, prefix: str) -> Costs:
    """A turn of PUTs and GETs, for the data path's processes and for all of them."""
    for cell in asyncio.run(bench.size(run, 16 * MIB, 32))[:2]:
        if cell.errors:
            raise SystemExit(f"Requests failed: {cell.errors}")
        gib, column = len(cell.done) * cell.size / (1 << 30), prefix + cell.op
        yield f"Gateway and nodes, {column}", (cell.cpu_s["gateway"] + cell.cpu_s["node"]) / gib
        yield f"Whole store, {column}", cell.cpu_s.total() / gib


def report(costs: dict[str, float]) -> str:
    """A Markdown table with a column for each operation."""
    sums = {column: sum(costs[name] for name in names) for column, names in COLUMNS.items()}
    rows = [["CPU-seconds per GiB", *COLUMNS], ["---", *["---:"] * len(COLUMNS)]]
    for name in dict.fromkeys(name for names in COLUMNS.values() for name in names):
        rows.append(
            [name, *(f"{costs[name]:.2f}" if name in one else "" for one in COLUMNS.values())]
        )
    rows.append(["Sum", *(f"{total:.2f}" for total in sums.values())])
    for part in ("Gateway and nodes", "Whole store"):
        pairs = [(costs[f"{part}, {column}"], total) for column, total in sums.items()]
        rows.append([part, *(f"{used:.2f} ({used / total:.2f} x)" for used, total in pairs)])
    notes = [f"{name}: {costs[name]:.2f}" for name in ALTERNATIVES]
    return "\n".join([*map(table_row, rows), "", *notes])


def main() -> None:
    """Measure the passes and the store in turns, and print the table."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.passes", description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=3)
    options = parser.parse_args()
    if min(options.rounds, options.seconds) <= 0:
        parser.error("--rounds and --seconds must be positive")
    keep_freed_buffers()
    try:
        kernel = md5.native_kernel() or md5.kernel()
    except md5.Unusable as why:
        print(f"Digests are not batched: {why}")
        kernel = None
    measured: list[tuple[str, float]] = []
    with own_store() as store:
        s3 = patient_client(store)
        bench = Bench(store.access, store.home, seconds=options.seconds, signed=True)
        asyncio.run(bench.prepare())
        bucket = s3.list_buckets()["Buckets"][0]["Name"]
        asyncio.run(bench.size(-1, 16 * MIB, 32))  # the gateway compiles its digests meanwhile
        for number in range(options.rounds):
            wait_until_idle(store.home)
            measured += [*digest_costs(kernel), *computing_costs(), *socket_costs(), *file_costs()]
            measured += store_costs(bench, 2 * number, "")
            s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration=DEFAULT)
            measured += store_costs(bench, 2 * number + 1, "Encrypted ")
            s3.delete_bucket_encryption(Bucket=bucket)
    rounds = defaultdict(list)
    for name, value in measured:
        rounds[name].append(value)
    print(report({name: statistics.median(values) for name, values in rounds.items()}))


if __name__ == "__main__":
    main()
