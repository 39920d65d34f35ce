"""Which release of etcd a member runs. etcd can be upgraded by only one minor release at a time.

`ha/etcd-version` names the release that last ran on this member's etcd data.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import replace_durably
from objstore_site.embedded import programs
from objstore_site.embedded.programs import Version
from objstore_site.failover.reports import View
from objstore_site.failover.site import Site

# etcd's upgrade guides require these patch releases before the next minor release.
_UPGRADABLE_FROM: dict[Version, Version] = {(3, 5): (3, 5, 26), (3, 6): (3, 6, 11)}


def choose(site: Site, view: View) -> Path:
    """The program to start now, whose version is recorded. Raises RuntimeError if there is none."""
    roster = view.roster
    found = {name: text for one in view.health.values() for name, text in one.etcd_versions.items()}
    others = {
        host.name: programs.parse_version(found.get(host.name, ""))
        for host in roster.voters
        if host.name != site.name
    }
    own = _recorded(site) if strict_paths.is_dir(site.etcd_data(roster) / "member") else ()
    program = _program(own, others)
    replace_durably(site.directory / "etcd-version", programs.version_text(program) + "\n")
    return program


def _program(own: Version, others: Mapping[str, Version]) -> Path:
    known = [version for version in (own, *others.values()) if version]
    if not known:
        if others:
            raise RuntimeError("The other members have not said which release of etcd they run.")
        return programs.etcd()
    current = (own or min(known))[:2]
    is_everyone_ready = all(others.values()) and min(known) >= _UPGRADABLE_FROM.get(
        current, current
    )
    following = (current[0], current[1] + 1)
    if own and current < programs.ETCD and is_everyone_ready:
        with suppress(RuntimeError):  # it is tried again at the next start
            return programs.etcd(following)
    try:
        return programs.etcd(current)
    except RuntimeError:
        # The machine's own etcd may have been upgraded with its operating system.
        with suppress(RuntimeError):
            return programs.etcd(following)
        raise


def _recorded(site: Site) -> Version:
    try:
        return programs.parse_version((site.directory / "etcd-version").read_text())
    except FileNotFoundError:
        program = programs.unpinned_etcd()
        return programs.version_of(program) if program else ()
