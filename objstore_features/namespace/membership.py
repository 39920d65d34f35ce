"""This cell's place in the namespace, as one immutable value."""

from __future__ import annotations

import hmac
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import lru_cache
from time import monotonic
from typing import NamedTuple

import orjson
from django.conf import settings

from objstore_core.base import namespace
from objstore_core.base.config import config
from objstore_core.base.errors import InvalidRequest, NoSuchEntity
from objstore_core.django_helpers import statements
from objstore_core.django_helpers.sealed_columns import SealedColumn, columns_of_table
from objstore_features.namespace import downtime

SNAPSHOT = f"""
SELECT json_build_object(
    'id', n.id, 'secret', encode(n.secret, 'hex'), 'cell', n.cell, 'directory', n.directory,
    'other_secret', encode(n.other_secret, 'hex'), 'is_rejoining', coalesce(s.is_rejoining, false),
    'lease_service', coalesce((SELECT id::text FROM namespace_failover), ''),
    'is_armed', EXISTS (SELECT FROM namespace_failover WHERE is_armed),
    'term', n.term, 'version', coalesce(s.origin || '/' || s.position, ''),
    'silent_s', coalesce(extract(epoch FROM now() - s.synced), 0),
    'unconfirmed', {downtime.UNCONFIRMED},
    'cells', (SELECT coalesce(json_agg(c), '[]') FROM namespace_cell c))::text
FROM namespace n LEFT JOIN namespace_state s ON true
"""


class CellView(NamedTuple):
    name: str
    region: str
    addresses: tuple[str, ...]
    accepts_buckets: bool = True
    default_standby: str = ""


@dataclass(frozen=True, kw_only=True, slots=True)
class Membership:
    """`version` changes with each change of the directory's rows in this cell."""

    id: str
    secret: bytes = field(repr=False)
    cell: str
    directory: str
    term: int
    version: str
    silent_s: float
    cells: Mapping[str, CellView]
    # Requests are refused: the directory has been silent for longer than the setting allows, or
    # the cell `is_catching_up` with it after a start.
    is_isolated: bool
    is_catching_up: bool = False
    other_secret: bytes | None = field(default=None, repr=False)
    # It has gone back in time, and has not yet learned what happened since.
    is_rejoining: bool = False
    # The id of `AutoFailover`, and whether it acts yet.
    lease_service: str = ""
    is_armed: bool = False
    # The cells that may have taken buckets over while this one was down.
    unconfirmed: frozenset[str] = frozenset()
    read_at: float = field(default_factory=monotonic, compare=False)

    @property
    def secrets(self) -> tuple[bytes, ...]:
        """All that it accepts from other cells."""
        return (self.secret, self.other_secret) if self.other_secret else (self.secret,)

    @property
    def is_directory(self) -> bool:
        return self.cell == self.directory

    @property
    def others(self) -> list[str]:
        return sorted(self.cells.keys() - {self.cell})

    def key(self, purpose: str) -> bytes:
        return hmac.digest(self.secret, purpose.encode(), "sha256")

    def find(self, name: str) -> CellView:
        if name not in self.cells:
            known = ", ".join(sorted(self.cells))
            raise NoSuchEntity(f"There is no cell {name[:64]!r}. The cells are {known}.")
        return self.cells[name]


# In processes that serve requests; `publish` sets it.
current: Membership | None = None


def parse(snapshot: str | None) -> Membership | None:
    if snapshot is None:
        return None
    found = orjson.loads(snapshot)
    cells = {
        row["name"]: CellView(
            row["name"],
            row["region"],
            tuple(row["addresses"]),
            row["accepts_buckets"],
            row["default_standby"],
        )
        for row in found.pop("cells")
    }
    secret = _opened(found.pop("secret"), found["id"])
    if other := found["other_secret"]:
        found["other_secret"] = _opened(other, found["id"], "other_secret")
    found["unconfirmed"] = frozenset(cells).intersection(found.get("unconfirmed") or ())
    limit_s = config().namespace.max_isolation_s
    is_isolated = found["cell"] != found["directory"] and 0 < limit_s < found["silent_s"]
    return Membership(secret=secret, cells=cells, is_isolated=is_isolated, **found)


def load() -> Membership | None:
    """As the database has it now. Blocking."""
    return parse(statements.one(SNAPSHOT))


def require() -> Membership:
    if (here := load()) is None:
        raise InvalidRequest(
            "This store belongs to no namespace. Run `objstore namespace init` or"
            " `objstore namespace join`."
        )
    return here


def publish(here: Membership | None) -> None:
    """Make it the membership that this process serves requests with."""
    global current
    current = here
    if here is None:
        namespace.shared = None
        return
    regions = frozenset(cell.region for cell in here.cells.values())
    is_cut_off = here.is_isolated and not here.is_catching_up
    signing_key = here.key("presigned URLs")
    namespace.shared = namespace.Shared(regions, signing_key, is_cut_off, here.is_catching_up)
    # Django signs messages and checks sessions with this key, also those of another cell's users.
    if (shared_key := here.key("console").hex()) != settings.SECRET_KEY:
        # The store's own key stays valid. That of a secret which was rotated does not.
        settings.SECRET_KEY_FALLBACKS = settings.SECRET_KEY_FALLBACKS or [settings.SECRET_KEY]
        settings.SECRET_KEY = shared_key


def seal(secret: bytes, namespace_id: object, column: str = "secret") -> bytes:
    return _secret_column(column).seal(secret, namespace_id)


@lru_cache(maxsize=4)
def _opened(sealed_hex: str, namespace_id: str, column: str = "secret") -> bytes:
    return _secret_column(column).open(bytes.fromhex(sealed_hex), namespace_id)


def _secret_column(name: str) -> SealedColumn:
    """By its table, so that this module can be imported before Django's models."""
    return next(one for one in columns_of_table("namespace") if one.column == name)
