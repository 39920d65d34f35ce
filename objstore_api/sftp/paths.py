"""A client's paths as buckets and keys. No path leads out of its root."""

from __future__ import annotations

from typing import NamedTuple

from objstore_core.base.errors import InvalidArgument

_MAX_PATH_BYTES = 4096


class Place(NamedTuple):
    """Both names are empty for the list of buckets. `path` is what the client calls it."""

    bucket: str
    key: str
    path: str

    @property
    def is_root(self) -> bool:
        return self.path == "/"


def resolve(root: str, path: bytes) -> Place:
    """`root` is empty, `BUCKET` or `BUCKET/FOLDER`. Relative paths start there too."""
    if len(path) > _MAX_PATH_BYTES or b"\0" in path:
        raise InvalidArgument("The path is too long, or contains a NUL.")
    try:
        text = path.decode()
    except UnicodeDecodeError:
        raise InvalidArgument("File names must be UTF-8.") from None
    names: list[str] = []
    for name in text.split("/"):
        if name == "..":
            del names[-1:]
        elif name not in ("", "."):
            names.append(name)
    bucket, _, key = "/".join([root, *names] if root else names).partition("/")
    return Place(bucket, key, "/" + "/".join(names))
