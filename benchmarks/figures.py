"""How benchmarks state a ratio, so that it agrees with the rates printed beside it."""

from collections.abc import Sequence


def ratio(measured: Sequence[float], baseline: Sequence[float]) -> str:
    """The quotient of the two means, with the lowest and highest quotient of one round."""
    rounds = [one / other for one, other in zip(measured, baseline, strict=True)]
    return f"{sum(measured) / sum(baseline):.2f} ({min(rounds):.2f} to {max(rounds):.2f})"
