"""Recovers a cell of MinIO's erasure code.

A systematic Vandermonde code makes shard `r` the value at `r` of one polynomial over GF(256).
A lost cell is therefore a Lagrange interpolation of the others, and needs no matrix.
"""

from collections.abc import Mapping
from functools import cache, lru_cache

_POLYNOMIAL = 0x11D


def recover(cells: Mapping[int, bytes], wanted: int) -> bytes:
    """Cell `wanted`, from as many others as there are data shards. Shards count from 0."""
    total = 0
    for cell, weight in zip(cells.values(), _weights(tuple(cells), wanted), strict=True):
        total ^= int.from_bytes(cell.translate(_products(weight)), "little")
    return total.to_bytes(max(map(len, cells.values())), "little")


@lru_cache(maxsize=1024)
def _weights(shards: tuple[int, ...], wanted: int) -> list[int]:
    weights = []
    for shard in shards:
        weight = 1
        for other in set(shards) - {shard}:
            weight = _products(shard ^ other).index(_products(wanted ^ other)[weight])
        weights.append(weight)
    return weights


@cache
def _products(factor: int) -> bytes:
    """The product of `factor` with each byte."""
    products = [0]
    for _ in range(8):
        products += [product ^ factor for product in products]
        factor = factor << 1 ^ (_POLYNOMIAL if factor & 0x80 else 0)
    return bytes(products)
