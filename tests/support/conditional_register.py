"""Checks that one key's history of reads, writes, deletes and conditional writes is linearizable.

`linearizability.py` is faster, but needs every write to be unconditional and to leave a value of
its own. This check goes through the history in time order and keeps each state that some order of
the operations so far explains. An operation with an unknown outcome may take effect at any time
after its start, or never.
"""

from collections import Counter, deque
from dataclasses import dataclass, replace

ABSENT = "absent"
# Stands for every value that no operation reads or expects, since nothing tells those apart.
_UNSEEN = "unseen"


@dataclass(frozen=True, kw_only=True)
class Operation:
    """A delete writes `ABSENT`. If-None-Match expects `ABSENT`, and If-Match a value."""

    kind: str  # read or write
    value: str
    start: float
    end: float
    expects: str | None = None
    outcome: str = "ok"  # ok, unknown, or rejected because the condition did not hold

    def apply(self, value):
        """The key's value afterwards, or None if the operation cannot have found `value`."""
        if self.kind == "read":
            return value if value == self.value else None
        holds = self.expects in (None, value)
        if self.outcome == "rejected":
            return None if holds else value
        return self.value if holds else None


def violation(history):
    """The first operation to end that no order explains, or None. The key starts absent."""
    history = [one for one in history if one.kind == "write" or one.outcome == "ok"]
    seen = {ABSENT} | {one.value if one.kind == "read" else one.expects for one in history}
    events = [(one.start, False, index) for index, one in enumerate(history)]
    events += [(one.end, True, i) for i, one in enumerate(history) if one.outcome != "unknown"]
    running, unknown = {}, Counter()
    states = {(ABSENT, frozenset()): [Counter()]}
    for _, is_end, index in sorted(events):
        operation = history[index]
        if operation.value not in seen:
            operation = replace(operation, value=_UNSEEN)
        if is_end:
            states = _complete(states, index, running, unknown)
            del running[index]
            if not states:
                return history[index]
        elif operation.outcome == "unknown":
            unknown[operation.expects, operation.value] += 1
        else:
            running[index] = operation
    return None


def _complete(states, ending, running, unknown):
    """The states in which the operation `ending` has taken effect.

    A state is the value and the running operations that have taken effect. It maps to the
    alternative sets of unknown writes that were used up to reach it.
    """
    queue = deque((*state, used) for state, ways in states.items() for used in ways)
    visited, completed = {}, {}
    while queue:
        value, done, used = queue.popleft()
        if ending in done:
            _keep(completed, (value, done - {ending}), used)
        elif _keep(visited, (value, done), used):
            for index, operation in running.items():
                if index not in done and (after := operation.apply(value)) is not None:
                    queue.append((after, done | {index}, used))
            for expects, written in unknown - used:
                if expects in (None, value):
                    queue.append((written, done, used + Counter([(expects, written)])))
    return completed


def _keep(states, state, used):
    """A way that uses up more unknown writes than another explains nothing more."""
    ways = states.setdefault(state, [])
    if any(way <= used for way in ways):
        return False
    ways[:] = [*(way for way in ways if not used <= way), used]
    return True
