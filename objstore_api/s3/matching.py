"""Which operation a request means: one row of the table.

Here: `match`, and the query names that choose no operation. Not here: the rows
(objstore_api.s3.operations).

Promise: a request is matched by *all* its subresources, so an unexpected one can never fall through
to another operation: it is `NotImplemented`, or `MethodNotAllowed` when S3 knows it by another
method. Query names that S3 does not know are ignored.
"""

from collections.abc import Container, Iterable, Mapping
from itertools import combinations

from objstore_api.s3.operations import TABLE
from objstore_api.s3.request import hoisted
from objstore_api.s3.request.target import TAG_KEYS
from objstore_api.s3.wire import Level, Operation
from objstore_core.base.errors import InvalidArgument, MethodNotAllowed, OperationNotImplemented

# Query names that only parametrise an operation and never choose one.
PARAMETERS = frozenset(
    (
        "prefix", "delimiter", "marker", "max-keys", "encoding-type", "continuation-token",
        "start-after", "fetch-owner", "key-marker", "version-id-marker", "upload-id-marker",
        "max-uploads", "max-parts", "part-number-marker", "max-buckets", "bucket-region",
        "max-directory-buckets", "response-content-type", "response-content-language",
        "response-expires", "response-cache-control", "response-content-disposition",
        "response-content-encoding", "annotationName",
        "AWSAccessKeyId", "Signature", "Expires", TAG_KEYS,
    )
)  # fmt: skip

_Choices = dict[tuple[str, str, frozenset[str]], dict[str, Operation]]


def _index(table: Iterable[Operation]) -> _Choices:
    """Key every row by method, level and each set of names that chooses it."""
    choices: _Choices = {}
    for row in table:
        for extra in _subsets(row.optional):
            by_header = choices.setdefault(
                (row.method, row.level, frozenset(row.query + extra)), {}
            )
            assert row.header not in by_header, row
            by_header[row.header] = row
    return choices


def _subsets(names: tuple[str, ...]) -> Iterable[tuple[str, ...]]:
    for size in range(len(names) + 1):
        yield from combinations(names, size)


_CHOICES = _index(TABLE)
_SELECTORS = frozenset(name for row in TABLE for name in (*row.query, *row.optional))
# Names that select an operation only beside another one: `?id=7` alone is the application's own.
_COMPANIONS = {
    name: {other for row in TABLE if name in row.query for other in row.query} - {name, "versionId"}
    for name in ("id", "part", "select-type", "annotationName")
}
# Names that S3 does not reserve in the URL of an object.
_NOT_OF_OBJECTS = frozenset({"list-type", "session", "events"})
_NO_NAMES: frozenset[str] = frozenset()
# The plain requests, found by one look-up and without building a set.
_PLAIN = {key[:2]: found for key, found in _CHOICES.items() if not key[2]}
_BY_HEADER = "x-amz-copy-source"
assert all(row.header in ("", _BY_HEADER) for row in TABLE)


def match(
    method: str, level: Level, query: Mapping[str, str], headers: Container[str]
) -> Operation:
    """Find the operation a request means; `headers` holds lower-case names."""
    names = _selecting(query, level) if query else _NO_NAMES
    found = _CHOICES.get((method, level, names)) if names else _PLAIN.get((method, level))
    if found is None:
        raise _unmatched(method, level, names)
    if len(found) > 1 and _BY_HEADER in headers:
        return found[_BY_HEADER]
    return found[""]


def is_ignored(name: str) -> bool:
    """Whether a query parameter means nothing to any operation."""
    return not (name in _SELECTORS or name in PARAMETERS or hoisted.is_header(name))


def _selecting(query: Mapping[str, str], level: Level) -> frozenset[str]:
    names = _SELECTORS.intersection(query)
    if level == "object":
        names -= _NOT_OF_OBJECTS
    return frozenset(name for name in names if name not in _COMPANIONS or _COMPANIONS[name] & names)


def _unmatched(method: str, level: Level, names: frozenset[str]) -> Exception:
    if "versionId" in names and (method, level, names - {"versionId"}) in _CHOICES:
        return InvalidArgument(
            "This operation does not accept a version-id.",
            argument_name="versionId",
            argument_value="",
        )
    allowed = sorted({m for m, where, chosen in _CHOICES if where == level and chosen == names})
    if allowed:
        return MethodNotAllowed(
            method=method,
            resource_type=_resource(level, names),
            headers=(("Allow", ", ".join(allowed)),),
        )
    if len(names) > 1:
        return InvalidArgument(
            f"Conflicting query string parameters: {', '.join(sorted(names))}",
            argument_name="ResourceType",
            argument_value=sorted(names)[0],
        )
    return OperationNotImplemented(resource_type=_resource(level, names))


def _resource(level: Level, names: frozenset[str]) -> str:
    shown = "-".join(sorted(names)).upper()
    return shown or level.upper()
