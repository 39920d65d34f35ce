"""How the agent of a running host answers the listed hosts."""

from __future__ import annotations

import asyncio
import logging

import msgspec
from msgspec.structs import replace

from objstore_core.base.config import Config
from objstore_core.base.errors import ConfigurationError
from objstore_site.discovery import addresses, channel
from objstore_site.discovery.messages import Answer, Greeting, State
from objstore_site.failover import founding, retired_passwords
from objstore_site.failover.reports import View, read_view
from objstore_site.failover.roster import Roster
from objstore_site.failover.site import Site
from objstore_site.home import location
from objstore_site.hosts import joining
from objstore_site.system.network import listening_ip

log = logging.getLogger(__name__)

_RETRY_S = 10.0


async def serve(config: Config) -> None:
    """Run until cancelled."""

    async def reply(request: bytes) -> bytes:
        try:
            asking = msgspec.json.decode(request, type=Greeting)
            return msgspec.json.encode(await asyncio.to_thread(answer, config, asking))
        except (msgspec.DecodeError, ConfigurationError, UnicodeError) as error:
            log.warning("A listed host gets no answer: %s", error)
            raise ConnectionError from error

    settings = config.cluster
    listener = await asyncio.to_thread(channel.Listener, settings.secret, reply)
    while True:
        try:
            server = await listener.start(listening_ip(settings.listed_as), settings.discovery_port)
            await server.serve_forever()
        except OSError as error:
            log.warning("No host can join through this one: %s", error)
            await asyncio.sleep(_RETRY_S)


def answer(config: Config, asking: Greeting) -> Answer:
    """Invite the host, unless it was removed, belongs to another store, or has to wait."""
    site, store = Site.of(config), location.cluster_of(config.nodes.key_file)
    if site is None or store is None:
        raise ConfigurationError("This host's keys are missing.")
    view = read_view(config.home)
    own = Greeting(
        address=config.cluster.listed_as,
        hosts=founding.listed_hosts(config),
        state=State.MEMBER,
        store=store,
        name=site.name,
    )
    is_foreign = asking.store not in ("", store)
    if is_foreign:
        asking = replace(asking, name="")
    known_as, removed_as = _identify(site.stored_roster(), asking)
    found = Answer(host=own, is_running=True, known_as=known_as, removed_as=removed_as)
    if is_foreign or removed_as:
        return found
    if delay := _delay(site, view, asking, known_as):
        return replace(found, delay=delay)
    invitation = joining.invitation_of(config, site.membership)
    invitation["retired_passwords"] = sorted(retired_passwords.read(config.home))
    if asking.state is not State.MEMBER:
        log.info("Inviting the host at %s", asking.address)
    elif not (view and view.primary) and "password" in invitation:
        # Without a primary, only the retired passwords can show that ours is the later one.
        invitation["unconfirmed_password"] = invitation.pop("password")
    return replace(
        found,
        is_primary=view is not None and view.primary == site.name,
        invitation=invitation,
        is_founding=founding.is_marked(config.home),
    )


def _identify(roster: Roster, asking: Greeting) -> tuple[str, str]:
    """Its name in the roster, and its name among the removed hosts."""
    if asking.name:
        is_removed = roster.has_removed(asking.name)
        return ("", asking.name) if is_removed else (asking.name, "")
    if known := addresses.last_at(asking.address, [host.profile for host in roster.hosts]):
        return known.name, ""
    removed = addresses.last_at(asking.address, roster.removed)
    if removed is None or (removed.name == asking.replaces and asking.state is State.EMPTY):
        return "", ""
    return "", removed.name


def _delay(site: Site, view: View | None, asking: Greeting, known_as: str) -> str:
    # If this host were wiped, it would have nobody to ask, and would found a second store.
    if not known_as and len(founding.listed_hosts(site.config)) == 1:
        return "which lists only itself. Restart it with the new list of hosts"
    if view is None or location.read(site.config.home) is None:
        return "which is still starting"
    if asking.state is not State.MEMBER and known_as in view.up:
        return f"which still hears from {known_as}"
    is_anchor = bool(known_as) and known_as == view.roster.anchor
    if is_anchor and not (view.primary or asking.has_database):
        return (
            "whose cluster cannot fail over, and had its primary database on this host. If that is"
            " lost, run `objstore cluster recover` there"
        )
    if not (view.primary or is_anchor) or view.roster.recovering:
        return "whose cluster has no primary database. If that lasts, see `objstore status` there"
    return "whose password is being rotated" if site.rotation else ""
