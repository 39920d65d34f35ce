"""Strings of a policy, with wildcards and `${variables}`."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Sequence

from objstore_core.tenants.policy.vocabulary import normalize_key

# The values of a normalized condition key in the current request; empty if the key is absent.
Context = Callable[[str], Sequence[str]]

VARIABLE = re.compile(r"\$\{([^{},]+)(?:, *'([^']*)' *)?\}")
ESCAPES = ("*", "?", "$")


class Implied(tuple[str, ...]):
    """Values that a default supplied. They compare as usual, but `Null` finds the key absent."""


class Inherited(tuple[str, ...]):
    """Values from an earlier request, which may or may not have named them."""


class Unstated(tuple[str, ...]):
    """A claim that a token lacks. As a variable, it can neither lift a Deny nor widen an Allow."""


class Unknown(Unstated):
    """A claim that may have any value. A condition on it holds in a Deny, and not in an Allow."""


class Undecided(Exception):
    """Raised by a context that cannot know a key. An Allow then applies, and a Deny does not."""


def no_context(key: str) -> Sequence[str]:
    return ()


class Patterns:
    """Matches what any of several strings matches. Raises ValueError for an unknown variable."""

    def __init__(
        self,
        texts: Iterable[str],
        *,
        wildcards: bool = True,
        variables: bool = False,
        ignore_case: bool = False,
        unstated_matches: bool = False,
    ) -> None:
        self._unstated_matches = unstated_matches
        self._wildcards = wildcards
        self._flags = re.DOTALL | (re.IGNORECASE if ignore_case else 0)
        self._templates: list[str] = []
        fixed = []
        self._texts = tuple(texts)
        for text in self._texts:
            if variables and VARIABLE.search(text):
                self._expand(text, lambda _: ("",))
                self._templates.append(text)
            else:
                fixed.append(_regex(self._atoms(text)))
        # Matches by the strings that have no variable.
        self.fixed = re.compile("|".join(fixed) if fixed else "(?!)", self._flags)

    def matches(self, value: str, context: Context = no_context) -> bool:
        if self.fixed.fullmatch(value):
            return True
        for template in self._templates:
            if re.fullmatch(self._expand(template, context), value, self._flags):
                return True
        return False

    def may_match(self, head: str, tail: str) -> bool:
        """False only if no resource that starts with `head` and ends with `tail` can match."""
        for text in self._texts:
            literals = re.split(r"[*?]", VARIABLE.sub("*", text))
            if len(literals) == 1 and len(text) < len(head + tail):
                continue
            if head.startswith(literals[0][: len(head)]) and tail.endswith(
                literals[-1][-len(tail) :]
            ):
                return True
        return False

    def _atoms(self, text: str) -> list[str | None]:
        """A regular expression for each character; None for a star."""
        if not self._wildcards:
            return [re.escape(text)]
        return [None if c == "*" else "." if c == "?" else re.escape(c) for c in text]

    def _expand(self, template: str, context: Context) -> str:
        """A variable's value is literal text. Without a value or a default, nothing matches."""
        atoms: list[str | None] = []
        position = 0
        for variable in VARIABLE.finditer(template):
            name, default = variable.groups()
            values = (name,) if name in ESCAPES else context(normalize_key(name))
            value = values[0] if len(values) == 1 else default
            if value is None and not (self._unstated_matches and isinstance(values, Unstated)):
                return "(?!)"
            atoms += self._atoms(template[position : variable.start()])
            atoms.append(None if value is None else re.escape(value))
            position = variable.end()
        return _regex(atoms + self._atoms(template[position:]))


def _regex(atoms: Iterable[str | None]) -> str:
    # The text between two stars matches at its first occurrence only (an atomic group), so only the
    # last star backtracks. Full backtracking would take minutes for some keys.
    parts = [""]
    for atom in atoms:
        if atom is None:
            parts.append("")
        else:
            parts[-1] += atom
    if len(parts) == 1:
        return parts[0]
    first, *middle, last = parts
    return first + "".join(f"(?>.*?{part})" for part in middle if part) + f".*{last}"
