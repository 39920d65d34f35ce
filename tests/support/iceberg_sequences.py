"""Compares the metadata of two catalogs, apart from ids, times and paths."""

from tests.support.repository import REPOSITORY

RECORDINGS = REPOSITORY / "tests" / "objstore_features" / "iceberg" / "java_sequences"

_IGNORED = {
    *("table-uuid", "view-uuid", "timestamp-ms", "last-updated-ms"),
    *("location", "manifest-list", "metadata-file", "statistics-path"),
}
_SNAPSHOT_IDS = {"snapshot-id", "parent-snapshot-id", "current-snapshot-id"}
# Java keeps these in no particular order.
_UNORDERED = {"statistics": "snapshot-id", "versions": "version-id"}


class Comparable:
    """Follows one table or view, and numbers its snapshots as they appear."""

    def __init__(self):
        self._numbers, self._replacement = {}, None

    def of(self, metadata, operation):
        for snapshot in metadata.get("snapshots", ()):
            self._numbers.setdefault(snapshot["snapshot-id"], len(self._numbers) + 1)
        result = self._plain({k: v for k, v in metadata.items() if v not in (None, -1, [], {})})
        for name in _UNORDERED.keys() & result.keys():
            result[name].sort(key=lambda one, name=name: one[_UNORDERED[name]])
        # Java 1.4 clears the log when a table is replaced. Current Java keeps it, and so do we.
        log = result.get("snapshot-log", [])
        if operation == "replace" and log:
            self._replacement = log[-1]
        if self._replacement in log:
            del log[: log.index(self._replacement)]
        return result

    def _plain(self, value):
        if isinstance(value, list):
            return [self._plain(one) for one in value]
        if not isinstance(value, dict):
            return value
        return {
            key: self._numbers[one] if key in _SNAPSHOT_IDS else self._plain(one)
            for key, one in value.items()
            if key not in _IGNORED
        }


def changes(before, after):
    """The fields that differ. A list that has only grown is given as `NAME+`, with its new end."""
    found = {}
    for name in sorted(before.keys() | after.keys()):
        old, new = before.get(name), after.get(name)
        if isinstance(old, list) and new and old != new and new[: len(old)] == old:
            found[f"{name}+"] = new[len(old) :]
        elif old != new:
            found[name] = new
    return found
