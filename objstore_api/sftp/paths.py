"""A client's paths as buckets and keys. No path leads out of its root."""

from __future__ import annotations

from typing import NamedTuple

from objstore_core.base.errors import InvalidArgument, InvalidRequest

_MAX_PATH_BYTES = 4096


class Place(NamedTuple):
    """Both names are empty for the list of buckets. `path` is what the client calls it."""

    bucket: str
    key: str
    path: str
    names_folder: bool = False

    @property
    def is_root(self) -> bool:
        return self.path == "/"

    def require_file_name(self) -> None:
        """`put a missing/` must not create the file `missing`, which the next one would replace."""
        if self.names_folder:
            raise InvalidRequest("A file's name cannot end in a slash. Does the folder exist?")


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
    return Place(bucket, key, "/" + "/".join(names), text.endswith(("/", "/.", "/..")))
