"""The machine code that computes the MD5 of eight streams at once, and optionally their SHA-256.

One MD5 keeps a core busy at 0.6 GB/s however wide the core is: each step needs the one before
(RFC 1321, 3.4). Steps of different streams need nothing of each other. So the words of eight
streams lie side by side in vectors, and one instruction takes eight of them a step further.

Here: the steps, said to LLVM, which knows this processor's instructions. Not here: who calls them
(`md5`). Run in a process of its own: the compiler takes 90 MB, what it makes 20 KB.

Promise: what is written refers to nothing outside itself, and was found to agree with `hashlib`.
"""

from __future__ import annotations

import hashlib
import sys
from collections.abc import Iterator

import llvmlite.binding as llvm
from llvmlite import ir

from objstore_core.base.hashing import sha256_rounds
from objstore_core.base.hashing.md5 import CONVENTION, LANES, SHA256_CONSTANTS_AT, Kernel, Unusable

WORD, COUNT, ADDRESS = ir.IntType(32), ir.IntType(64), ir.PointerType()
# One word of each stream.
WORDS = ir.VectorType(WORD, LANES)
_BLOCK_WORDS = 16
# By how many bits each step of a round turns its sum, and which word of the block it takes.
_TURNS = ((7, 12, 17, 22), (5, 9, 14, 20), (4, 11, 16, 23), (6, 10, 15, 21))
_ORDER = ((1, 0), (5, 1), (3, 5), (7, 0))
# The distance between two rows, the columns of their first result, and the second one's offset.
_UNPACKS = (
    (1, (0, 8, 1, 9, 4, 12, 5, 13), 2),
    (2, (0, 1, 8, 9, 4, 5, 12, 13), 2),
    (4, (0, 1, 2, 3, 8, 9, 10, 11), 4),
)


def has_avx512() -> bool:
    """Whether this processor can run the code that includes SHA-256."""
    return bool(llvm.get_host_cpu_features().get("avx512vl"))


def machine_code(*, with_sha256: bool = False) -> bytes:
    """For this processor, and as C would say it, of a function `void (uint32_t state[][8],
    struct run *streams[8], uint64_t blocks, const uint32_t table[])`; `blocks` is at least 1.

    A run is three 64-bit words: an address, its end, and the step from block to block. The function
    advances the address, and at the end moves the stream on to the next run of its array.

    `Unusable` when the code cannot stand alone.
    """
    llvm.initialize_native_target()
    llvm.initialize_native_asmprinter()
    module = llvm.parse_assembly(str(_module(with_sha256)))
    # With AVX-512, `_transposed` would put constants beside the code.
    features = [
        name
        for name, has in llvm.get_host_cpu_features().items()
        if has and (with_sha256 or "avx512" not in name)
    ]
    machine = llvm.Target.from_default_triple().create_target_machine(
        features=",".join(f"+{name}" for name in features), reloc="pic", codemodel="small"
    )
    compiled = llvm.ObjectFileRef.from_data(machine.emit_object(module))
    # A section can be asked only until the next one is.
    sections: dict[bytes, bytes] = {one.name(): one.data() for one in compiled.sections()}
    if b".rela.text" in sections:
        raise Unusable("the compiled code has external references")
    return sections[b".text"]


def _module(with_sha256: bool) -> ir.Module:
    module = ir.Module()
    function = ir.Function(
        module, ir.FunctionType(ir.VoidType(), [ADDRESS, ADDRESS, COUNT, ADDRESS]), "md5"
    )
    state, streams, blocks, table = function.args
    before, block, after = (function.append_basic_block(name) for name in ("in", "block", "out"))

    do = ir.IRBuilder(before)
    height = 12 if with_sha256 else 4
    given = [do.load(_at(do, state, row, WORDS), typ=WORDS, align=4) for row in range(height)]
    do.branch(block)

    do.position_at_end(block)
    number = do.phi(COUNT)
    rows = [do.phi(WORDS) for _ in range(height)]
    lanes = [_next_block(do, _at(do, streams, lane, ADDRESS)) for lane in range(LANES)]
    message = _transposed_avx512(do, lanes) if with_sha256 else _transposed(do, lanes)
    digests = [_steps(do, rows[:4], message, table)]
    if with_sha256:
        digests.append(
            sha256_rounds.rounds(
                do, rows[4:], message, lambda at: _everywhere(do, table, SHA256_CONSTANTS_AT + at)
            )
        )
    # Interleaved, SHA-256 uses the execution units while a step of MD5 waits for the previous one.
    *_, last = zip(*digests, strict=True)
    stepped = [row for digest in last for row in digest]
    new = [do.add(old, moved) for old, moved in zip(rows, stepped, strict=True)]
    following = do.add(number, COUNT(1))
    for phi, first, later in zip(
        [number, *rows], [COUNT(0), *given], [following, *new], strict=True
    ):
        phi.add_incoming(first, before)
        phi.add_incoming(later, block)
    do.cbranch(do.icmp_unsigned("<", following, blocks), block, after)

    do.position_at_end(after)
    for row, words in enumerate(new):
        do.store(words, _at(do, state, row, WORDS), align=4)
    do.ret_void()
    return module


def _next_block(do: ir.IRBuilder, stream: ir.Value) -> ir.Value:
    """The address of a stream's block. The stream moves past it."""
    run = do.load(stream, typ=ADDRESS)
    address, end, step = (do.load(_at(do, run, field, COUNT), typ=COUNT) for field in range(3))
    following = do.add(address, step)
    do.store(following, run)
    do.store(do.select(do.icmp_unsigned("==", following, end), _at(do, run, 3, COUNT), run), stream)
    return do.inttoptr(address, ADDRESS)


def _steps(
    do: ir.IRBuilder, rows: list[ir.Value], block: list[ir.Value], table: ir.Value
) -> Iterator[tuple[ir.Value, ...]]:
    """The 64 steps of one block (RFC 1321, 3.4), with F and G written for fewer operations."""
    a, b, c, d = rows
    ones, half = _everywhere(do, table, 64), _everywhere(do, table, 65)
    for step in range(64):
        kind = step // 16
        if kind == 0:
            mixed = do.xor(d, do.and_(b, do.xor(c, d)))
        elif kind == 1:
            mixed = do.xor(c, do.and_(d, do.xor(b, c)))
        elif kind == 2:
            mixed = do.xor(b, do.xor(c, d))
        else:
            mixed = do.xor(c, do.or_(b, do.xor(d, ones)))
        factor, offset = _ORDER[kind]
        word = block[(factor * step + offset) % _BLOCK_WORDS]
        total = do.add(do.add(a, do.add(word, _everywhere(do, table, step))), mixed)
        turn = _TURNS[kind][step % 4]
        left, right = (half, half) if turn == 16 else (_same(turn), _same(32 - turn))
        turned = do.or_(do.shl(total, left), do.lshr(total, right))
        a, b, c, d = d, do.add(b, turned), b, c
        yield a, b, c, d


def _transposed(do: ir.IRBuilder, lanes: list[ir.Value]) -> list[ir.Value]:
    """The block's words, each of all streams, from the streams' blocks."""
    words: list[ir.Value] = []
    for first in range(0, _BLOCK_WORDS, LANES):
        rows = [do.load(_at(do, lane, first, WORD), typ=WORDS, align=1) for lane in lanes]
        width = 1
        while width < LANES:  # swap the off-diagonal quarters of each square of 2 * width
            for at in range(LANES):
                if not at & width:
                    upper, lower = rows[at], rows[at + width]
                    rows[at] = do.shuffle_vector(upper, lower, _picked(width, 0))
                    rows[at + width] = do.shuffle_vector(upper, lower, _picked(width, width))
            width *= 2
        words += rows
    return words


def _transposed_avx512(do: ir.IRBuilder, lanes: list[ir.Value]) -> list[ir.Value]:
    """The same, from shuffles that need no table. Empty assembly keeps LLVM from merging them."""
    barrier = ir.FunctionType(WORDS, [WORDS])
    words: list[ir.Value] = []
    for first in range(0, _BLOCK_WORDS, LANES):
        rows = [do.load(_at(do, lane, first, WORD), typ=WORDS, align=1) for lane in lanes]
        for width, columns, shift in _UNPACKS:
            for at in (at for at in range(LANES) if not at & width):
                upper, lower = rows[at], rows[at + width]
                for target, offset in ((at, 0), (at + width, shift)):
                    row = do.shuffle_vector(upper, lower, WORDS([one + offset for one in columns]))
                    rows[target] = do.asm(barrier, "", "=v,0", [row], side_effect=False)
        words += [rows[at] for at in (0, 2, 1, 3, 4, 6, 5, 7)]
    return words


def _picked(width: int, half: int) -> ir.Constant:
    """Of two rows, the columns whose `width` bit is `half`: the upper row's, the lower row's."""
    columns = range(LANES)
    return ir.Constant(
        WORDS, [(at & ~width | half) + (LANES if at & width else 0) for at in columns]
    )


def _at(do: ir.IRBuilder, start: ir.Value, index: int, of: ir.Type) -> ir.Value:
    return do.gep(start, [COUNT(index)], source_etype=of)


def _everywhere(do: ir.IRBuilder, table: ir.Value, index: int) -> ir.Value:
    """A word of the table, for each stream. A constant would be put beside the code."""
    nothing = ir.Constant(WORDS, ir.Undefined)
    word = do.load(_at(do, table, index, WORD), typ=WORD)
    return do.shuffle_vector(do.insert_element(nothing, word, WORD(0)), nothing, _same(0))


def _same(number: int) -> ir.Constant:
    return ir.Constant(WORDS, [number] * LANES)


if __name__ == "__main__":
    code, combined = machine_code(), b""
    Kernel(code).check()
    # With SHA instructions, hashlib is as fast on one stream as this is on eight.
    if has_avx512() and not llvm.get_host_cpu_features().get("sha"):
        try:
            combined = machine_code(with_sha256=True)
            Kernel(code, combined).check()
        except Unusable:
            combined = b""
    output = len(code).to_bytes(4) + code + combined
    sys.stdout.buffer.write(hashlib.sha256(CONVENTION + output).digest() + output)
