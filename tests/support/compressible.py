"""Bodies that compress, and the switch that turns compression on in the tests' live stores."""

import os
from random import Random

IS_ON = os.environ.get("TEST_COMPRESSION") == "1"
SETTINGS = {"OBJSTORE_CODING_COMPRESSION": "on"} if IS_ON else {}


def text(chance: Random, size: int) -> bytes:
    """Shrinks to about half, and no part of it is like another."""
    return chance.randbytes(size // 2 + 1).hex().encode()[:size]


def body(chance: Random, size: int) -> bytes:
    return text(chance, size) if IS_ON else chance.randbytes(size)
