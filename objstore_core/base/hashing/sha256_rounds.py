"""SHA-256 (FIPS 180-4, 6.2) as LLVM instructions on vectors that hold one word of each stream."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import reduce

from llvmlite import ir


def rounds(
    do: ir.IRBuilder,
    state: Sequence[ir.Value],
    block: Sequence[ir.Value],
    constant: Callable[[int], ir.Value],
) -> Iterator[tuple[ir.Value, ...]]:
    """Emit one round at a time, and yield the working variables after it.

    `block` has little-endian words. Constants 0 to 63 are those of the rounds; 64 is 0x00FF00FF.
    """

    def right(word: ir.Value, bits: int) -> ir.Value:
        return do.lshr(word, word.type([bits] * word.type.count))

    def rotated(word: ir.Value, bits: int) -> ir.Value:
        return do.or_(right(word, bits), do.shl(word, word.type([32 - bits] * word.type.count)))

    def sigma(word: ir.Value, *rotations: int) -> ir.Value:
        return reduce(do.xor, [rotated(word, bits) for bits in rotations])

    def choose(mask: ir.Value, if_set: ir.Value, if_clear: ir.Value) -> ir.Value:
        return do.xor(if_clear, do.and_(mask, do.xor(if_set, if_clear)))

    a, b, c, d, e, f, g, h = state
    schedule: list[ir.Value] = []
    for step in range(64):
        if step < 16:
            word = choose(constant(64), rotated(block[step], 24), rotated(block[step], 8))
        else:
            early = do.xor(sigma(schedule[-15], 7, 18), right(schedule[-15], 3))
            late = do.xor(sigma(schedule[-2], 17, 19), right(schedule[-2], 10))
            word = reduce(do.add, [schedule[-16], early, schedule[-7], late])
        schedule.append(word)
        first = reduce(do.add, [h, constant(step), word, choose(e, f, g), sigma(e, 6, 11, 25)])
        second = do.add(sigma(a, 2, 13, 22), choose(do.xor(b, c), a, b))
        a, b, c, d, e, f, g, h = do.add(first, second), a, b, c, do.add(d, first), e, f, g
        yield a, b, c, d, e, f, g, h
