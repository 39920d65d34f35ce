"""A new cluster of listed hosts serves only once all have joined, so that no write rests on one."""

from __future__ import annotations

from pathlib import Path

import psycopg

from objstore_core.base.config import Config
from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import replace_durably
from objstore_site.failover.reports import View, read_view
from objstore_site.failover.selection import MEMBERS
from objstore_site.failover.site import Site
from objstore_site.home.membership import FOUNDING_FILE

_PROGRESS = """
SELECT ARRAY(SELECT name FROM node WHERE id IN (SELECT node_id FROM drive)),
       EXISTS (SELECT FROM bucket)
"""


def listed_hosts(config: Config) -> tuple[str, ...]:
    """The addresses that `objstore server` was given."""
    return tuple(filter(None, config.cluster.listed_hosts.split(",")))


def mark(home: Path) -> None:
    """Make this home's starts wait, until one has got past that."""
    replace_durably(home / FOUNDING_FILE, "")


def is_marked(home: Path) -> bool:
    return strict_paths.exists(home / FOUNDING_FILE)


def waiting_for(site: Site) -> str:
    """Empty once every listed host has registered its drives, and the database fails over."""
    view = read_view(site.config.home)
    if view is None or not view.primary:
        return "a primary database"
    try:
        with psycopg.connect(site.database_url(view.roster, view.primary)) as connection:
            [(registered, is_in_use)] = connection.execute(_PROGRESS)
    except psycopg.OperationalError:
        return "a primary database"
    return "" if is_in_use else _missing(view, listed_hosts(site.config), registered)


def _missing(view: View, listed: tuple[str, ...], registered: list[str]) -> str:
    hosts = view.roster.hosts
    joined = {host.address for host in hosts if host.name in registered}
    if absent := [address for address in listed if address not in joined]:
        return f"{', '.join(absent)} to join"
    if len(listed) < MEMBERS:
        return ""
    if not view.roster.anchor and sum(one.is_synchronous for one in view.standbys) >= MEMBERS - 1:
        return ""
    obstacles = (f"{one.address}: {one.profile.obstacle}" for one in hosts if one.profile.obstacle)
    return ". ".join(["two standby databases", *obstacles])
