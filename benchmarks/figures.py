"""How benchmarks state a ratio, so that it agrees with the rates printed beside it."""

from collections.abc import Sequence


def ratio(measured: Sequence[float], baseline: Sequence[float]) -> str:
    """The quotient of the two means, with the lowest and highest quotient of one round."""
    rounds = [one / other for one, other in zip(measured, baseline, strict=True)]
    mean, low, high = sum(measured) / sum(baseline), min(rounds), max(rounds)
    # A second decimal means nothing if the rounds differ in the first.
    places = 1 if high - low >= 0.1 else 2
    return f"{mean:.{places}f} ({low:.{places}f} to {high:.{places}f})"
