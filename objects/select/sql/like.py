"""LIKE without backtracking.

The runs between `%` signs have fixed lengths, so the leftmost match of each is always the best one.
A match costs at most the length of the text times that of the pattern.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import lru_cache

from objects.select.sql.values import shown
from objstore_core.base import errors


@lru_cache(16)
def matcher(pattern: str, escape: str | None = None) -> Callable[[str], bool]:
    """A function that tells whether a whole text matches the pattern."""
    runs = _runs(pattern, escape)
    compiled = [re.compile("".join(run), re.DOTALL) for run in runs]
    first, last = compiled[0], compiled[-1]
    if len(runs) == 1:
        return lambda text: first.fullmatch(text) is not None
    middle = [run for run in compiled[1:-1] if run.pattern]
    head, tail = len(runs[0]), len(runs[-1])

    def matches(text: str) -> bool:
        start, stop = head, len(text) - tail
        if start > stop or (head and not first.match(text)):
            return False
        if tail and not last.match(text, stop):
            return False
        for run in middle:
            found = run.search(text, start, stop)
            if found is None:
                return False
            start = found.end()
        return True

    return matches


def _runs(pattern: str, escape: str | None) -> list[list[str]]:
    """For each run, a regular expression for each of its characters."""
    if escape is not None and len(escape) != 1:
        raise errors.LikeInvalidInputs("ESCAPE takes a single character.")
    runs: list[list[str]] = [[]]
    characters = iter(pattern)
    for character in characters:
        if character == escape:
            escaped = next(characters, "")
            if escaped not in ("%", "_", escape):
                raise errors.EvaluatorLikePatternInvalidEscapeSequence(
                    f"In {shown(pattern)}, {escape!r} must be followed by '%', '_' or itself."
                )
            runs[-1].append(re.escape(escaped))
        elif character == "%":
            runs.append([])
        else:
            runs[-1].append("." if character == "_" else re.escape(character))
    return runs
