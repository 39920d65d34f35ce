"""Which hosts belong to the roster, and which of them are members. Pure functions."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable

from objstore_site.failover.roster import Host, Profile, Role, Roster

MEMBERS = 3


def admit(roster: Roster, profiles: Iterable[Profile]) -> Roster:
    """The roster with what the running hosts say about themselves.

    A new host replaces one that had its address and node port: that one has been wiped.
    """
    running = {one.name: one for one in profiles if not roster.has_removed(one.name)}
    for profile in running.values():
        if roster.find(profile.name) is None and (old := predecessor(roster, profile)):
            if old.name in running:
                continue  # its last report is still fresh
            roster = roster.without(old)
        roster = roster.with_profile(profile)
    return roster


def predecessor(roster: Roster, profile: Profile) -> Host | None:
    """The other host that is known at this address and node port."""
    for host in roster.hosts:
        place = (host.address, host.profile.node_port)
        if host.name != profile.name and place == (profile.address, profile.node_port):
            return host
    return None


def recruit(roster: Roster, up: Collection[str]) -> Host | None:
    """The client that should become a member: to make three, or to cover one more zone."""
    members = roster.members
    addresses, zones = {one.address for one in members}, {one.profile.zone for one in members}
    able = [
        host
        for host in roster.hosts
        if not host.is_member
        and host.name in up
        and not host.profile.obstacle
        and host.address not in addresses
    ]
    elsewhere = [host for host in able if host.profile.zone not in zones]
    if len(members) < MEMBERS:
        return next(iter(elsewhere or able), None)
    if len(members) == MEMBERS > len(zones) and _are_settled(members, up):
        return next(iter(elsewhere), None)
    return None


def retiree(roster: Roster, up: Collection[str], primary: str) -> Host | None:
    """The member that a recruit from another zone has made unnecessary."""
    members = roster.members
    if len(members) <= MEMBERS or not _are_settled(members, up):
        return None
    crowding = Counter(host.profile.zone for host in members)
    others = [host for host in reversed(members) if host.name != primary]
    return max(others, key=lambda host: crowding[host.profile.zone])


def _are_settled(members: list[Host], up: Collection[str]) -> bool:
    return all(host.role is Role.VOTER and host.name in up for host in members)
