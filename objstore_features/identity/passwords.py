"""Logging in with a directory password, for STS and the console."""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING

from django.contrib.auth.models import User
from django.utils.crypto import salted_hmac

from objstore_core.base.errors import IDPCommunicationError, StoreError, WrongDirectoryPassword
from objstore_core.tenants import login_audit
from objstore_core.tenants.iam.external import ExternalAccount, IdentitySource
from objstore_features.identity import accounts, directory, sources, throttle
from objstore_features.identity.people import Person

if TYPE_CHECKING:
    from objects.store import Store

log = logging.getLogger(__name__)

MAX_PASSWORD_LENGTH = 1024


async def log_in(store: Store, name: str, password: str, address: str) -> ExternalAccount:
    """The person's account. An unknown name gets the same error as a wrong password."""
    name, source = name.strip(), await store.ask(sources.require_directory)
    if not (name and 0 < len(password) <= MAX_PASSWORD_LENGTH):
        raise WrongDirectoryPassword()
    await store.ask(throttle.check, [], address)
    try:
        person = await directory.ask_async(source, lambda one: one.by_name(name))
        names = await store.ask(_throttled_names, source, person, name)
        await store.ask(throttle.check, names, address)
        is_right = await directory.ask_async(
            source, lambda one: person is not None and one.has_password(person, password)
        )
    except IDPCommunicationError as error:
        # The details are for operators, and not for someone who is not authenticated.
        log.warning("An LDAP log-in failed", extra={"why": error.message})
        raise IDPCommunicationError() from None
    try:
        return await store.control(_conclude, source, person if is_right else None, names, address)
    except StoreError as error:
        if error.status < 500:
            known = names[0] if person else None
            await store.control(login_audit.record, "ldap", known, None, address, is_accepted=False)
        raise


def _throttled_names(source: IdentitySource, person: Person | None, typed: str) -> list[str]:
    """All spellings of a name count together, and with the person's wrong one-time codes."""
    if person is None:  # some type their password as the name
        return [salted_hmac(__name__, typed.lower().encode(errors="replace")).hexdigest()]
    names = [f"{source}:{person.name[:100]}"]
    if account := accounts.find(source, person):
        names += User.objects.filter(account=account.id).values_list("username", flat=True)
    return names


def _conclude(
    source: IdentitySource, person: Person | None, names: list[str], address: str
) -> ExternalAccount:
    throttle.check(names, address)  # again, since many guesses may have been under way at once
    if person is None:
        throttle.count(names[0], address)
        raise WrongDirectoryPassword()
    return accounts.admit(source, person)
