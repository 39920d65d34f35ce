"""Seeded fuzzers of the volume reader. As a program it takes an extension, a volume and rounds."""

import importlib.util
import io
import random
import sys
from collections import Counter
from contextlib import closing
from pathlib import Path

from objstore_core.base import native
from objstore_features.minio_volume import highwayhash, s2, xl_meta
from objstore_features.minio_volume.drives import Drive
from objstore_features.minio_volume.encryption import MasterKey
from objstore_features.minio_volume.errors import Unreadable
from objstore_features.minio_volume.versions import Version
from objstore_features.minio_volume.voting import Candidate, Copy
from tests.support.minio_history import editing


def mutate(generator, content):
    content = bytearray(content)
    for _ in range(generator.randint(1, 3)):
        at = generator.randint(0, len(content))
        removed, added = generator.choice(
            [(1, 1)] * 8 + [(0, 2), (2, 0), (4, 4), (len(content), 0)]
        )
        noise = generator.choice((generator.randbytes(added), bytes(added), b"\xff" * added))
        content[at : at + removed] = noise
    return bytes(content)


def hashes(rounds):
    generator = random.Random(1)
    for number in range(rounds):
        key, content = generator.randbytes(32), generator.randbytes(number % 200)
        expected = highwayhash.reference(key, content)
        for vectors in (native.PORTABLE, native.AVX2):
            assert native.extension.highway_hash(key, content, vectors) == expected


def valid_block(generator):
    """Elements of every kind, and the size that they decode to."""
    elements, size = b"\0a\1\1", 5
    for _ in range(generator.randrange(12)):
        length, offset = generator.randint(1, 60), generator.randint(1, min(size, 2047))
        width, short, tag = generator.randint(1, 4), length % 5, length - 1 << 2
        literal = generator.randbytes(length)
        element, added = generator.choice(
            [
                (bytes([tag]) + literal, length),
                (bytes([59 + width << 2, length - 1]) + bytes(width - 1) + literal, length),
                (bytes([offset >> 8 << 5 | length % 8 << 2 | 1, offset & 255]), length % 8 + 4),
                (bytes([tag | 2]) + offset.to_bytes(2, "little"), length),
                (bytes([tag | 3]) + offset.to_bytes(4, "little"), length),
                (bytes([short << 2 | 1, 0]), short + 4),
                (bytes([21, 0, length]), length + 8),
                (bytes([25, 0, length, 0]), length + 260),
                (bytes([29, 0, length, 0, 0]), length + 65_540),
            ]
        )
        elements, size = elements + element, size + added
    return elements, size


def blocks(rounds):
    generator = random.Random(2)
    for _ in range(rounds):
        elements, size = valid_block(generator)
        assert len(s2.decode(elements, size)) == size
        for case in (
            (elements, size),
            (elements, size + generator.randint(-20, 20)),
            (mutate(generator, elements), size),
            (generator.randbytes(generator.randrange(20)), generator.randrange(99)),
        ):
            assert s2.decode(*case) == s2.reference(*case), case


def records(root, rounds):
    """Bad metadata may raise only `Unreadable`. Most cases have a valid checksum."""
    generator, outcomes = random.Random(3), Counter()
    master = MasterKey("", bytes(range(32)))
    samples = [
        (str(path.parent.relative_to(root / "d1")), path.read_bytes())
        for path in sorted(root.glob("d1/[a-z]*/**/xl.meta"))
    ]
    with closing(Drive(root / "d1")) as drive:
        for number in range(rounds):
            path, content = generator.choice(samples)
            if number % 4:
                table, inline = editing.split(content)
                content = editing.join(mutate(generator, table), inline)
            else:
                content = mutate(generator, content)
            try:
                for entry in xl_meta.parse(io.BytesIO(content)).entries:
                    candidate = Candidate(entry, [Copy(drive, entry.shard_number - 1, None, ())])
                    version = Version(path, candidate, master, check_shards=number % 5 == 0)
                    outcomes["parsed"] += 1
                    if not version.is_delete_marker:
                        next(version.read(version.size_bytes // 3), None)
            except Unreadable as problem:
                outcomes[str(problem.reason)] += 1
    return outcomes


if __name__ == "__main__":
    specification = importlib.util.spec_from_file_location("_native", sys.argv[1])
    native.extension = importlib.util.module_from_spec(specification)
    count = int(sys.argv[3])
    hashes(count // 10)
    blocks(count)
    print(records(Path(sys.argv[2]), count))
