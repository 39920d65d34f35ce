"""Chooses the least repair for a cluster's damaged database. The functions are pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum, auto

from objstore_site.failover.reports import Report, can_hand_over, outdated_hosts

# How long a standby gets to take over, while nothing else is in the way.
SWITCH_WITHIN_S = 300.0


class Action(Enum):
    SWITCH = auto()
    AWAIT_STANDBY = auto()
    REBUILD = auto()
    ASK_OPERATOR = auto()


@dataclass(frozen=True)
class Repair:
    """`advice` is for the status. A switch without a `successor` leaves the choice to Patroni."""

    action: Action
    advice: str
    successor: str | None = None


def decide(
    primary: Report, reports: Mapping[str, Report], *, waited_s: float, has_rebuild_failed: bool
) -> Repair:
    """`reports` are those of the running hosts. No copy that was found damaged is tried again."""
    roster, outdated = primary.roster, outdated_hosts(reports)
    absent = [host.name for host in roster.hosts if host.name not in reports]

    def ask(reason: str) -> Repair:
        if outdated:
            names = ", ".join(outdated)
            advice = f"{reason} A rebuild must wait until these hosts are upgraded: {names}."
            return Repair(Action.ASK_OPERATOR, advice)
        # Without --yes, the command first says what to check about the absent hosts.
        flag = "" if absent else " --yes"
        command = f"`objstore cluster recover{flag}` on {primary.profile.name}"
        return Repair(Action.ASK_OPERATOR, f"{reason} To rebuild the database now, run {command}.")

    if not roster.is_ha:
        return ask("The cluster has no standby.")
    if primary.is_failover_paused:
        return ask("The repair waits while failover is paused.")
    eligible = {host.name for host in roster.members if roster.may_lead(host)}
    untried = {name for name, one in reports.items() if name in eligible and not one.damage}
    is_patient = waited_s < SWITCH_WITHIN_S
    # Any of these may win. Patroni drops a damaged one as soon as another can replace it.
    by_lag = sorted(primary.standbys, key=lambda one: one.lag_bytes)
    candidates = [one.name for one in by_lag if one.is_synchronous and one.name in reports]
    if candidates and untried.issuperset(candidates) and can_hand_over(primary):
        successor = next((name for name in candidates if name not in outdated), None)
        if is_patient:
            return Repair(Action.SWITCH, "The cluster switches to a standby.", successor)
        if has_rebuild_failed or outdated:
            return Repair(Action.SWITCH, ask("No standby has taken over yet.").advice, successor)
    if absent:
        return ask(f"The repair waits for these hosts: {', '.join(absent)}.")
    if untried and is_patient:
        return Repair(Action.AWAIT_STANDBY, "The cluster switches once a standby has caught up.")
    if outdated:
        return ask("No standby can take over.")
    if has_rebuild_failed:
        return ask("The automatic rebuild did not succeed; logs/reconcile.log there says why.")
    return Repair(Action.REBUILD, "The cluster rebuilds it from the journal.")


def may_replace(own: Report, primary: Report | None) -> bool:
    """Whether a damaged standby may stop to be cloned. Commits must not depend on it."""
    if not own.damage or primary is None or not primary.is_verified:
        return False
    streaming = {one.name: one for one in primary.standbys if one.is_streaming}
    if primary.roster.anchor or streaming.pop(own.profile.name, None) is None:
        return True
    return any(one.is_synchronous and not one.is_catching_up for one in streaming.values())
