"""A mixed load of GET, HEAD, PUT and DELETE, in which every response is checked."""

from __future__ import annotations

import asyncio
import hashlib
import itertools
import random
import time
from collections import Counter
from dataclasses import dataclass, field

from benchmarks.client import Access, Connection, Expected, Fault, Signer, once

METHODS = {"GET": 45, "HEAD": 30, "PUT": 15, "DELETE": 10}
# KiB, and percent of the objects.
SIZES = {1: 20, 4: 20, 16: 20, 64: 15, 256: 13, 1024: 8, 4096: 3, 10240: 1}
_BODIES_PER_SIZE = 4
_WINDOW_S = 5


@dataclass
class Result:
    """Only successful requests have a latency."""

    seconds: float = 0.0
    latencies_s: list[float] = field(default_factory=list)
    errors: Counter[str] = field(default_factory=Counter)
    windows: Counter[int] = field(default_factory=Counter)

    @property
    def rate(self) -> float:
        return len(self.latencies_s) / self.seconds

    @property
    def slowest_rate(self) -> float:
        """In the worst five seconds, which shows stalls."""
        whole = range(int(self.seconds // _WINDOW_S))
        return min((self.windows[one] / _WINDOW_S for one in whole), default=self.rate)

    def rate_until(self, seconds: float) -> float:
        """In the first part of the run."""
        count = max(1, int(min(seconds, self.seconds) // _WINDOW_S))
        return sum(self.windows[one] for one in range(count)) / (count * _WINDOW_S)

    def rate_after(self, seconds: float) -> float | None:
        """In the rest of the run; None if too little is left."""
        rest = range(int(seconds // _WINDOW_S) + 1, int(self.seconds // _WINDOW_S))
        return sum(self.windows[one] for one in rest) / (len(rest) * _WINDOW_S) if rest else None

    def percentile_ms(self, percent: float) -> float:
        ordered = sorted(self.latencies_s) or [float("nan")]
        return 1000 * ordered[int(len(ordered) * percent / 100)]


@dataclass(frozen=True)
class _Object:
    path: str
    body: bytes
    sha256: str


class Mix:
    """One bucket. Keys are chosen uniformly, and no two requests use the same key at once."""

    def __init__(
        self, access: Access, bucket: str, connections: int, sizes: dict[int, int]
    ) -> None:
        self._signer, self._bucket, self._connections = Signer(access), bucket, connections
        self._random = random.Random(1)
        self._numbers = itertools.count()
        self._objects: list[_Object] = []
        self._written_bytes = 0
        self._bodies: list[tuple[bytes, str]] = []
        for (size_kib, weight), _ in itertools.product(sizes.items(), range(_BODIES_PER_SIZE)):
            body = self._random.randbytes(size_kib << 10)
            self._bodies += [(body, hashlib.sha256(body).hexdigest())] * weight

    async def fill(self, size_bytes: int) -> None:
        """Create the bucket, with at least this much in it."""
        await once(self._signer, "PUT", f"/{self._bucket}")
        while self._written_bytes < size_bytes:
            if errors := (await self.run({"PUT": 1}, 2)).errors:
                raise Fault(f"The bucket cannot be filled: {dict(errors)}")

    async def run(self, methods: dict[str, int], seconds: float) -> Result:
        """Each connection sends its next request as soon as it has the last response."""
        result, began = Result(), time.perf_counter()
        choices = list(Counter(methods).elements())

        async def client() -> None:
            connection = Connection(self._signer.host, self._signer.port)
            while (sent := time.perf_counter()) < began + seconds:
                method = self._random.choice(choices) if self._objects else "PUT"
                try:
                    await self._request(connection, method)
                except (Fault, OSError) as error:
                    result.errors[f"{method}: {error}"] += 1
                else:
                    done = time.perf_counter()
                    result.latencies_s.append(done - sent)
                    result.windows[int((done - began) // _WINDOW_S)] += 1
            connection.close()

        await asyncio.gather(*(client() for _ in range(self._connections)))
        result.seconds = time.perf_counter() - began
        return result

    async def _request(self, connection: Connection, method: str) -> None:
        if method == "PUT":
            number = next(self._numbers)
            path = f"/{self._bucket}/{number % 256:02x}/{number}"
            one = _Object(path, *self._random.choice(self._bodies))
            head = self._signer.head(method, path, sha256=one.sha256, length=len(one.body))
            parts = [head, one.body] if len(one.body) > 64 << 10 else [head + one.body]
            answer = await connection.ask(parts[0], parts[1:])
            self._written_bytes += len(one.body)
        else:
            one = self._objects.pop(self._random.randrange(len(self._objects)))
            answer = await connection.ask(
                self._signer.head(method, one.path),
                expected=Expected([one.body]) if method == "GET" else None,
                is_head=method == "HEAD",
            )
        if answer.status != (204 if method == "DELETE" else 200):
            raise Fault(f"status {answer.status}")
        if method != "DELETE":
            self._objects.append(one)
