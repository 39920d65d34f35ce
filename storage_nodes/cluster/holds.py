"""Whether collection is held because the database is damaged, or may lack what drives have."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Any

from objstore_core.base.config import config
from objstore_core.base.errors import InvalidRequest
from objstore_core.base.io import strict_paths
from objstore_core.base.wording import counted
from objstore_core.django_helpers import statements
from storage_nodes.models import Drive, DriveCoverage

State = DriveCoverage.State


@dataclass(frozen=True)
class Hold:
    """`ahead` drives have newer data. `unverified` ones were away during a recovery."""

    ahead: list[int]
    unverified: list[int]
    refuses_requests: bool = False
    damage: str = ""
    # The members that were away when the database last started.
    awaited_members: Sequence[str] = ()
    # Those of the `ahead` drives whose mark is damaged, or stands for commits that cannot be read.
    unmergeable: Sequence[int] = ()

    def __bool__(self) -> bool:
        return bool(self.is_critical or self.unverified or self.awaited_members)

    @property
    def is_critical(self) -> bool:
        return bool(self.ahead or self.damage)

    @property
    def problem(self) -> str:
        if self.damage:
            cause = f"The database is damaged. {self.damage}"
        elif self.ahead:
            cause = f"The database is older than the data on {_listed(self.ahead)}."
        elif self.unverified:
            cause = f"The last recovery could not see {_listed(self.unverified)}."
        elif self.awaited_members:
            hosts = " and ".join(self.awaited_members)
            cause = f"The database started without {hosts}, which may have its last commits."
        else:
            return ""
        if self.refuses_requests:
            return f"{cause} It may lack revocations or locks, so requests are refused."
        return f"{cause} Nothing is collected or purged."

    @property
    def fix(self) -> str:
        if self.damage:
            return _damage_fix()
        if self.unmergeable:
            return f"{self.loss} Run `objstore reconcile` to end the hold."
        if self.ahead:
            return "Run `objstore reconcile` to take that data in."
        if self.unverified:
            return "Bring the missing hosts or drives back, or remove them if they are lost."
        if self.awaited_members:
            host = self.awaited_members[0]
            return (
                f"This ends once {host} runs and has been compared with the primary. Only if it is"
                f" lost for good, run `objstore cluster remove-host {host}`."
            )
        return ""

    @property
    def loss(self) -> str:
        """What a reconcile would give up; empty if nothing."""
        if not self.unmergeable:
            return ""
        return (
            f"The mark on {_listed(self.unmergeable)} is damaged, or stands for a member's database"
            " that cannot be merged, whose last commits are then given up."
        )

    def to_dict(self) -> dict[str, Any]:
        return {
            "held": bool(self),
            "drives_ahead": self.ahead,
            "drives_unverified": self.unverified,
            "drives_unmergeable": list(self.unmergeable),
            "awaited_members": list(self.awaited_members),
            "refuses_requests": self.refuses_requests,
            "damage": self.damage,
            "reason": f"{self.problem} {self.fix}".strip(),
        }


def current() -> Hold:
    """The drives in doubt. Removed ones do not count."""
    rows = DriveCoverage.objects.exclude(drive__state=Drive.State.REMOVED).order_by("pk")
    states = list(rows.exclude(state=State.COVERED).values_list("pk", "state"))
    damage = statements.one("SELECT damage FROM metadata_check") or ""
    ahead = [drive for drive, state in states if state == State.AHEAD]
    without_journal = rows.filter(pk__in=ahead, lineage=None, journal_number=None)
    unmergeable = without_journal.exclude(has_newer_rules=True)  # see `history_compare`
    return Hold(
        ahead=ahead,
        unverified=[drive for drive, state in states if state == State.UNVERIFIED],
        refuses_requests=bool(states or damage) and refuses_requests(),
        damage=damage,
        awaited_members=statements.one("SELECT history_awaited_members()"),
        unmergeable=list(unmergeable.values_list("pk", flat=True)),
    )


def refuses_requests() -> bool:
    """Whether drives may have access rules or locks that the database lacks."""
    return not config().database.serve_outdated and bool(
        statements.one("SELECT history_is_outdated() OR metadata_is_wrong()")
    )


def refuse_to_give_up(drives: Collection[int]) -> None:
    """Raises `InvalidRequest` if removing these drives would end the hold on their newer data."""
    if ahead := [drive for drive in current().ahead if drive in drives]:
        raise InvalidRequest(
            f"The database lacks newer data on {_listed(ahead)}. Run `objstore reconcile` first,"
            " or use --force to give that data up."
        )


def is_compared() -> bool:
    """Whether the running server has compared itself with any drive."""
    return bool(statements.one("SELECT history_is_compared()"))


def may_collect(drive: int | None = None) -> bool:
    """Whether that drive, or any, was compared, none is in doubt, and no file copy runs."""
    return bool(statements.one("SELECT may_collect(%s::integer)", drive))


def _damage_fix() -> str:
    home = config().home
    if strict_paths.exists(home / "keys" / "members.json"):
        return (
            "A highly available cluster switches to a standby or rebuilds the database by itself."
            " Otherwise, run `objstore cluster recover` on the primary's host, and follow its plan."
        )
    if strict_paths.exists(home / "postgresql"):
        return "The store restarts and rebuilds the database by itself, or logs why it cannot."
    return "Switch PostgreSQL to a standby, or run `objstore rebuild` on an empty database."


def _listed(drives: Sequence[int]) -> str:
    return f"{counted(len(drives), 'drive')} ({', '.join(map(str, drives))})"
