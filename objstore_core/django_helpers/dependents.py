"""What the removal of an event target, remote, tier or CDN would affect."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Dependent:
    """`effect` is a sentence. With `blocks`, the removal is refused even if it is forced."""

    effect: str
    bucket: str | None = None
    blocks: bool = False
