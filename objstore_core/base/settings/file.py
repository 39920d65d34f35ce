"""Reads the YAML configuration file into the same text values that the environment gives.

Scalars are never converted by YAML's rules, so a password such as `007` or `no` stays as typed.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path

import yaml

from objstore_core.base.errors import ConfigurationError

MAX_SIZE_BYTES = 64 << 10
# The document, a section, and a list as the value of a setting.
MAX_DEPTH = 3
_NULL_TAG = "tag:yaml.org,2002:null"


@dataclass(frozen=True, kw_only=True)
class Entry:
    """One key of the file, such as `s3.port`. An empty value is None."""

    key: str
    value: str | list[str] | None
    line: int


def read_entries(path: Path) -> list[Entry]:
    """Every key of a UTF-8 or UTF-16 file. `ConfigurationError` names the line at fault."""
    try:
        content = _read_pipe(path) if path.is_fifo() else _read(path)
        if len(content) > MAX_SIZE_BYTES:
            raise ConfigurationError(f"{path} is larger than {MAX_SIZE_BYTES >> 10} KiB")
        _check_structure(content)
        documents = yaml.compose_all(content, Loader=yaml.SafeLoader)
        return [entry for root in documents if root.tag != _NULL_TAG for entry in _entries(root)]
    except OSError as error:
        raise ConfigurationError(f"{path} cannot be read: {error.strerror}") from None
    except yaml.MarkedYAMLError as error:
        # The error's full text quotes the line, which may hold a secret.
        line = error.problem_mark.line + 1 if error.problem_mark else 1
        hint = "; use spaces, not tabs" if r"'\t'" in str(error.problem) else ""
        if "\N{NO-BREAK SPACE}".encode() in content:
            hint += "; the file contains no-break spaces, which YAML does not treat as spaces"
        raise ConfigurationError(f"{path}, line {line}: {error.problem}{hint}") from None
    except yaml.YAMLError, ValueError, OverflowError:
        raise ConfigurationError(f"{path} contains invalid characters; save it as UTF-8") from None


def _read(path: Path) -> bytes:
    with path.open("rb") as file:
        return file.read(MAX_SIZE_BYTES + 1)


# A command may look at its settings before it applies them, and a pipe can be read only once.
_read_pipe = lru_cache(maxsize=1)(_read)


def _check_structure(content: bytes) -> None:
    """Enforce the limits on the event stream, before the recursive composer sees the file."""
    depth = 0
    for event in yaml.parse(content, Loader=yaml.SafeLoader):
        depth += isinstance(event, yaml.CollectionStartEvent)
        depth -= isinstance(event, yaml.CollectionEndEvent)
        if depth > MAX_DEPTH:
            raise _error(event, f"nested deeper than {MAX_DEPTH} levels")
        if getattr(event, "anchor", None) or getattr(event, "tag", None):
            raise _error(
                event, "anchors and tags are not supported; quote a value that starts with & * or !"
            )


def _entries(node: yaml.Node, prefix: str = "") -> Iterator[Entry]:
    if not isinstance(node, yaml.MappingNode):
        raise _error(node, "expected `name: value` lines")
    for name, child in node.value:
        key, line = prefix + _text(name), name.start_mark.line + 1
        if isinstance(child, yaml.MappingNode):
            yield from _entries(child, f"{key}.")
        elif isinstance(child, yaml.SequenceNode):
            yield Entry(key=key, value=[_text(item) for item in child.value], line=line)
        else:
            value = None if child.tag == _NULL_TAG else _text(child)
            yield Entry(key=key, value=value or None, line=line)


def _text(node: yaml.Node) -> str:
    if not isinstance(node, yaml.ScalarNode) or b"\0" in node.value.encode():
        raise _error(node, "expected plain text")
    return str(node.value).strip()


def _error(place: yaml.Node | yaml.Event, problem: str) -> yaml.MarkedYAMLError:
    return yaml.MarkedYAMLError(problem=problem, problem_mark=place.start_mark)  # type: ignore[arg-type]
