"""The package's entry point: opens the drives of one MinIO host. All calls block."""

import os
from base64 import b64decode
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from objstore_features.minio_volume import encryption, records, walking
from objstore_features.minio_volume.drives import REMEDY, SYSTEM_BUCKET, Layout, open_drives
from objstore_features.minio_volume.encryption import MasterKey
from objstore_features.minio_volume.errors import Reason, Refusal, Unreadable, VolumeRefused
from objstore_features.minio_volume.keys import Key
from objstore_features.minio_volume.versions import FOLDER_SUFFIX

MAX_DOCUMENT_BYTES = 16 << 20

_KEY_SERVER_VARIABLES = ("MINIO_KMS_KES_ENDPOINT", "MINIO_KMS_SERVER")
_MAX_NAME_BYTES = 255


@dataclass(frozen=True, slots=True)
class Bucket:
    name: str
    is_outvoted: bool  # most drives of every set lack it, so it was deleted


@dataclass(frozen=True, slots=True)
class Document:
    """One of MinIO's own objects, decrypted. With a `problem`, its content is None."""

    name: str
    content: bytes | None = field(repr=False)
    problem: Unreadable | None = None


class Volume:
    """Caches nothing, and may be shared by threads."""

    def __init__(self, layout: Layout, master: MasterKey | None) -> None:
        self.layout, self._master = layout, master

    def buckets(self) -> list[Bucket]:
        """The buckets of all drives, by name. Raises `OSError` if a drive cannot be listed."""
        held = {
            drive: {name for name, is_directory in drive.scan(".") if is_directory}
            for drive in self.layout.drives
        }

        def is_outvoted(name: str) -> bool:
            return all(
                2 * sum(name not in held[d] and not d.is_healing for d in one.drives) > one.size
                for one in self.layout.sets
            )

        names = {name for names in held.values() for name in names if not name.startswith(".")}
        return [Bucket(name, is_outvoted(name)) for name in sorted(names - {"lost+found"})]

    def walk(self, bucket: str, after: str = "") -> Iterator[Key]:
        """All keys that follow the one named `after`, and all paths with a problem.

        The order is stable, but is not S3's: it compares names between slashes. Memory holds one
        key, and a batch of names for each directory above it. Raises `Unreadable` if the walk
        cannot go on.
        """
        return self._walk(_path(bucket), _path(bucket, after) if after else "")

    def key(self, bucket: str, name: str, *, check_shards: bool = True) -> Key:
        """One key, which has no versions if it is absent. `ValueError` if MinIO cannot store it.

        Without `check_shards`, missing files are noticed only by the read that needs them.
        """
        return Key(self.layout, _path(bucket, name), self._master, check_shards)

    def bucket_settings(self, bucket: str) -> records.BucketSettings | None:
        """None if MinIO has recorded none. Raises `Unreadable`."""
        content = self.document(f"buckets/{_path(bucket)}/.metadata.bin")
        return None if content is None else records.bucket_settings(content)

    def document(self, name: str) -> bytes | None:
        """An object such as `config/config.json`, or None if it is absent. Raises `Unreadable`."""
        return self._content(self.key(SYSTEM_BUCKET, name))

    def documents(self, folder: str = "config") -> Iterator[Document]:
        """The configuration, or a part of it: `config/iam` has the identities and policies."""
        for key in self._walk(_path(SYSTEM_BUCKET, folder.removesuffix("/")), ""):
            try:
                if (content := self._content(key)) is not None:
                    yield Document(key.name, content)
            except Unreadable as problem:
                yield Document(key.name, None, problem)

    def _walk(self, top: str, after: str) -> Iterator[Key]:
        for path, problem in walking.walk(self.layout, top, after):
            key = Key(self.layout, path, self._master, check_shards=True)
            key.problem = problem or key.problem
            yield key

    def _content(self, key: Key) -> bytes | None:
        if problems := key.problems:
            raise problems[0]
        if not key.versions or key.versions[0].is_delete_marker:
            return None
        if key.versions[0].size_bytes > MAX_DOCUMENT_BYTES:
            raise Unreadable(Reason.UNKNOWN_FORMAT, f"{key.name} is too large for a document.")
        content = b"".join(key.versions[0].read())
        return encryption.open_config(self._master, key.bucket, key.name, content)


@contextmanager
def open_volume(paths: Sequence[str | Path], variables: Mapping[str, str]) -> Iterator[Volume]:
    """Opens the drives of all pools, or raises `VolumeRefused`.

    `variables` are MinIO's, with the content of any secret file under the variable's own name.
    Upgrades leave old objects as they were, so only a walk finds all that have an older format.
    """
    if any("://" in str(path) for path in paths):
        raise VolumeRefused(Refusal.SEVERAL_HOSTS, f"Only local drives can be read. {REMEDY}")
    with ExitStack() as cleanup:
        volume = Volume(
            open_drives([Path(path) for path in paths], cleanup), _master_key(variables)
        )
        _check_drives(volume.layout)
        _check_pools(volume)
        configuration = _required(volume, "config/config.json")
        if configuration and not configuration.startswith(b'{"'):
            message = f"The configuration is encrypted in an older format. {REMEDY}"
            raise VolumeRefused(Refusal.OLD_FORMAT, message)
        _required(volume, "config/iam/format.json")
        yield volume


@contextmanager
def open_without_key(paths: Sequence[str | Path]) -> Iterator[Volume]:
    """For checks of a volume that `open_volume` has accepted. Raises `VolumeRefused`."""
    with ExitStack() as cleanup:
        yield Volume(open_drives([Path(path) for path in paths], cleanup), None)


def _master_key(variables: Mapping[str, str]) -> MasterKey | None:
    for variable in _KEY_SERVER_VARIABLES:
        if variables.get(variable):
            raise VolumeRefused(Refusal.KES, f"The server at {variable} holds the keys. {REMEDY}")
    if not (text := variables.get("MINIO_KMS_SECRET_KEY")):
        return None
    name, _, encoded = text.strip().partition(":")
    with suppress(ValueError):
        if len(secret := b64decode(encoded, validate=True)) == 32:
            return MasterKey(name, secret)
    message = "MINIO_KMS_SECRET_KEY must be a name, a colon and 32 bytes in Base64."
    raise VolumeRefused(Refusal.WRONG_KEY, message)


def _check_drives(layout: Layout) -> None:
    """With less than half of a set, an object could be missing without a trace."""
    for one in layout.sets:
        if 2 * (count := sum(not drive.is_healing for drive in one.drives)) < one.size:
            raise VolumeRefused(
                Refusal.TOO_FEW_DRIVES,
                f"An erasure set has only {count} of its {one.size} drives. Add the others. "
                "If they are on other hosts, import from a running MinIO instead.",
            )


def _check_pools(volume: Volume) -> None:
    """`format.json` knows only its own pool and no hosts, but every pool has a `pool.bin`."""
    layout = volume.layout
    with _refusing("pool.bin"):
        content = volume.document("pool.bin")
        pools = records.pools(content) if content else []
    if not pools:
        if layout.sets[0].size == 1:  # a single drive cannot be expanded
            return
        message = f"The drives have no list of pools, so one may be missing. {REMEDY}"
        raise VolumeRefused(Refusal.MISSING_POOL, message)
    arguments = " ".join(pools)
    if records.has_several_hosts(arguments):
        message = f"MinIO ran on several hosts: {arguments}. {REMEDY}"
        raise VolumeRefused(Refusal.SEVERAL_HOSTS, message)
    if len(pools) != layout.pool_count:
        raise VolumeRefused(
            Refusal.MISSING_POOL if len(pools) > layout.pool_count else Refusal.MIXED_DRIVES,
            f"The number of pools is {layout.pool_count}, but was {len(pools)} for MinIO. "
            f"Give the drives that it ran on: {arguments}.",
        )


@contextmanager
def _refusing(name: str) -> Iterator[None]:
    try:
        yield
    except Unreadable as problem:
        refusal = Refusal.__members__.get(problem.reason.name, Refusal.DAMAGED)
        remedy = "" if refusal in (Refusal.KEY_MISSING, Refusal.WRONG_KEY) else f" {REMEDY}"
        raise VolumeRefused(refusal, f"{name} cannot be read. {problem}{remedy}") from None


def _required(volume: Volume, name: str) -> bytes | None:
    with _refusing(name):
        return volume.document(name)


def _path(bucket: str, key: str | None = None) -> str:
    names = [bucket]
    if key is not None:
        names += (key[:-1] + FOLDER_SUFFIX if key.endswith("/") else key).split("/")
    for name in names:
        is_too_long = len(os.fsencode(name)) > _MAX_NAME_BYTES
        if name in ("", ".", "..") or "/" in name or "\0" in name or is_too_long:
            raise ValueError(f"MinIO cannot store the name {'/'.join(names)!r}.")
    return "/".join(names)
